package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/remotewait"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A pack is an object in the bucket with many ended runs, and a block is a range of its bytes. Every node reads archived runs
// from the bucket, one block at a time. Blocks are checked and cached, and each read has a time limit, so that a bucket that
// hangs causes an error.

// The limits of reads.
const (
	// fetchWithin limits the time for one block, including the wait until the limits below allow its request.
	fetchWithin = 7 * time.Second
	// waitWhileStalled replaces fetchWithin as the caller's wait if the last fetch has just timed out. One client request can ask
	// for the same block twice, and must still fail within 10 s.
	waitWhileStalled = time.Second
	// At most maxRequests requests for together maxRequestBytes run at a time. At most maxFetches run or wait.
	maxRequests     = 128
	maxRequestBytes = 64 << 20
	maxFetches      = 4096
	// failureLasts is how long the bucket counts as failing after a failed fetch. It is also the minimum time between two log
	// messages about failed reads.
	failureLasts = 10 * time.Second
)

var (
	errNoStore = fmt.Errorf("%w: this node was started without --archive", event.ErrArchiveUnavailable)
	errStalled = fmt.Errorf("%w: the bucket did not respond in time", event.ErrArchiveUnavailable)
)

// reader reads packs for the state machine. It implements [fsm.PackSource].
type reader struct {
	ctx       context.Context // ends when the archive closes
	store     bucket.Store    // can be nil
	logger    *slog.Logger
	requests  *semaphore.Weighted
	damaged   chan command.PackID // packs that this node found damaged, for the leader
	unindexed chan command.PackID // the same for missing or damaged search index files; pack_search_index.go fills it
	fetching  sync.WaitGroup

	mu       sync.Mutex
	cache    *blockCache
	fetches  map[fsm.Block]*fetch
	failure  error // of the last fetch, unless it has found damage
	failedAt time.Time
	loggedAt time.Time
}

// fetch is the request for one block. All callers that need the block share it. It continues if they leave, so that a
// client with a short timeout finds the block in the cache at its next attempt.
type fetch struct {
	began time.Time
	done  chan struct{}
	data  []byte
	err   error
}

func newReader(ctx context.Context, store bucket.Store, cacheBytes int, logger *slog.Logger) *reader {
	return &reader{
		ctx: ctx, store: store, logger: logger, requests: semaphore.NewWeighted(maxRequestBytes),
		damaged: make(chan command.PackID, 256), unindexed: make(chan command.PackID, 256),
		cache: newBlockCache(cacheBytes), fetches: make(map[fsm.Block]*fetch),
	}
}

// close waits for the fetches. r.ctx must have ended.
func (r *reader) close() {
	r.mu.Lock()
	clear(r.fetches) // find checks r.ctx under this lock, so no fetch begins after this
	r.mu.Unlock()
	r.fetching.Wait()
}

// ReadBlock returns the checked bytes of a block. The caller must not change them.
func (r *reader) ReadBlock(ctx context.Context, b fsm.Block) ([]byte, error) {
	// The leader reads all runs of a pack to rewrite or index it. Its context then has the whole pack (whole_pack_read.go).
	if prefetched, ok := ctx.Value(prefetchKey{b.Pack}).(prefetchedPack); ok {
		return prefetched.block(b)
	}
	data, f, wait, err := r.find(b)
	// There is nothing to wait for: the block is from the cache, or no fetch could begin.
	if f == nil {
		return data, err
	}
	// The caller can set a shorter timeout. It counts from the start of the fetch, because a request can ask for a block twice.
	if timeout, ok := remotewait.Patience(ctx); ok {
		wait = min(wait, timeout-time.Since(f.began))
	}
	// The fetch has a limit of its own, but a directory on a network can hang in spite of it.
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	// Announce to the caller that this request is about to wait for another server. The caller can delay or forbid the wait.
	if err := remotewait.Begin(waiting); err != nil && waiting.Err() == nil {
		return nil, fmt.Errorf("%w: %v", event.ErrArchiveUnavailable, err)
	}
	select {
	case <-f.done:
		return f.data, f.err
	case <-waiting.Done():
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	// The bucket counts as hanging only if the fetch has had its full time, and not after a shorter wait of this caller.
	if time.Since(f.began) >= fetchWithin {
		r.recordResult(errStalled)
	}
	return nil, errStalled
}

// find returns a block from the cache. Otherwise it starts or joins the block's fetch, and returns that and how long to wait.
func (r *reader) find(b fsm.Block) (data []byte, f *fetch, wait time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if data, ok := r.cache.get(b); ok {
		return data, nil, 0, nil
	}
	switch f = r.fetches[b]; {
	case f != nil:
		// Another caller has begun the fetch, and this one shares it.
	case r.store == nil:
		return nil, nil, 0, errNoStore
	case r.ctx.Err() != nil:
		return nil, nil, 0, fmt.Errorf("%w: the node is closing", event.ErrArchiveUnavailable)
	case len(r.fetches) >= maxFetches:
		return nil, nil, 0, fmt.Errorf("%w: %d reads wait for the bucket", event.ErrArchiveUnavailable, maxFetches)
	default:
		f = &fetch{began: time.Now(), done: make(chan struct{})}
		r.fetches[b] = f
		r.fetching.Go(func() { r.fetch(b, f) })
	}
	if errors.Is(r.failure, errStalled) && time.Since(r.failedAt) <= failureLasts {
		return nil, f, waitWhileStalled, nil
	}
	return nil, f, fetchWithin, nil
}

func (r *reader) fetch(b fsm.Block, f *fetch) {
	defer close(f.done)
	f.data, f.err = r.get(b)
	if errors.Is(f.err, event.ErrArchiveDamaged) {
		r.reportDamaged(b.Pack)
	}
	r.recordResult(f.err)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.fetches, b)
	if f.err == nil {
		r.cache.add(b, f.data)
	}
}

// get reads a block from the bucket and checks it.
func (r *reader) get(b fsm.Block) (data []byte, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, fetchWithin)
	defer cancel()
	// One semaphore enforces both limits: a request weighs its size, but at least its share of maxRequests.
	weight := min(max(b.Size, maxRequestBytes/maxRequests), maxRequestBytes)
	if err = r.requests.Acquire(ctx, weight); err == nil {
		data, err = bucket.Read(ctx, r.store, packPath(b.Pack), b.Offset, b.Size)
		r.requests.Release(weight)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, errStalled
	case err != nil:
		return nil, r.readError(ctx, b.Pack, err)
	case !b.Matches(data):
		return nil, changedBlockError(b)
	}
	return data, nil
}

// recordResult stores the result of a fetch, for the status and for the timeouts of later reads. It also logs a failure, because
// clients do not learn its cause.
func (r *reader) recordResult(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure, r.failedAt = err, time.Now()
	if errors.Is(err, event.ErrArchiveDamaged) {
		r.failure = nil // the bucket itself works, and the leader reports damaged packs
	}
	if err != nil && r.ctx.Err() == nil && time.Since(r.loggedAt) >= failureLasts {
		r.loggedAt = time.Now()
		r.logger.Warn("an archived run cannot be read", "error", err)
	}
}

// recentFailure returns the error of the last fetch, if that has just failed.
func (r *reader) recentFailure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.failedAt) > failureLasts {
		return nil
	}
	return r.failure
}

// reportDamaged tells the leader of a damaged pack.
func (r *reader) reportDamaged(id command.PackID) {
	select {
	case r.damaged <- id:
	default: // the next read reports it again
	}
}

// OpenPack returns the bytes of a whole pack, without checking them.
func (r *reader) OpenPack(ctx context.Context, id command.PackID) (io.ReadCloser, error) {
	if r.store == nil {
		return nil, errNoStore
	}
	content, err := r.store.Get(ctx, packPath(id), 0, bucket.ToEnd)
	if err != nil {
		return nil, r.readError(ctx, id, err)
	}
	return content, nil
}

// readError converts an error of the store. It does not wrap it: a missing object must never look like a missing run, and
// the bucket's timeout never like that of a request.
//
// Each cluster has a folder in the bucket, with its packs and an object named "owner". If both the pack and that object are
// missing, the node probably uses the wrong location. That is no damage, and another node can serve the read.
func (r *reader) readError(ctx context.Context, id command.PackID, err error) error {
	if errors.Is(err, bucket.ErrNotFound) {
		folder := bucket.Sub(r.store, id.Cluster)
		if owner, err := readOwner(ctx, folder); owner == nil && err == nil {
			return fmt.Errorf("%w: neither pack %s nor the object %q is in %s", event.ErrArchiveMisplaced, id.Name(), ownerKey, folder)
		}
	}
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrTooShort) {
		return fmt.Errorf("%w: %v", event.ErrArchiveDamaged, err)
	}
	return fmt.Errorf("%w: %v", event.ErrArchiveUnavailable, err)
}

func changedBlockError(b fsm.Block) error {
	return fmt.Errorf("%w: %s was changed in the %d bytes from offset %d", event.ErrArchiveDamaged, packPath(b.Pack), b.Size, b.Offset)
}
