package archive

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A pack is an object in the bucket with the events of ended runs. Beside it is its catalog: the pack's file of the search index,
// which the names here call its "index". This file lets every node read catalogs. The leader writes them (pack_indexer.go).
//
// The state does not refer to a catalog, and a restore does not need it. It has the words of the pack's runs, so it is deleted
// whenever the pack's Parquet tables are.

// Indexes returns the source from which the state machine reads the catalogs of packs.
func (a *Archive) Indexes() fsm.IndexSource { return a.reader }

// indexWeight is the number of bytes with which the download of a catalog counts in [maxRequestBytes], the limit for all
// downloads in progress. The real size is not known before.
const indexWeight = 8 << 20

// ReadIndex implements [fsm.IndexSource]. For a catalog that is missing or damaged, it returns nil, and puts the pack into
// r.unindexed. Another goroutine reports it from there to the leader, which writes the catalog again.
func (r *reader) ReadIndex(ctx context.Context, id command.PackID) (*index.Catalog, error) {
	cat, err := r.readIndex(ctx, id)
	if cat == nil && err == nil {
		select {
		case r.unindexed <- id:
		default: // the next read reports it again
		}
	}
	return cat, err
}

// readIndex returns nil for a catalog that is missing or damaged.
func (r *reader) readIndex(ctx context.Context, id command.PackID) (*index.Catalog, error) {
	if r.store == nil {
		return nil, errNoStore
	}
	// If a read has just timed out (errStalled), the bucket probably hangs, and this read waits only for a short time.
	wait := fetchWithin
	if errors.Is(r.recentFailure(), errStalled) {
		wait = waitWhileStalled
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	select { // a directory on a network can hang in spite of the context
	case f := <-r.fetchIndex(waiting, id):
		if errors.Is(f.err, bucket.ErrNotFound) {
			return nil, nil
		}
		if f.err == nil {
			// A catalog that cannot be parsed is nil, like a missing one.
			cat, _ := index.Parse(f.data)
			return cat, nil
		}
		if waiting.Err() == nil {
			err := r.readError(ctx, id, f.err)
			r.recordResult(err)
			return nil, err
		}
	case <-waiting.Done():
	}
	// The wait is over. Only the end of the full time shows that the bucket hangs. A short wait or a caller that has left does not.
	if ctx.Err() == nil && wait == fetchWithin {
		r.recordResult(errStalled)
	}
	return nil, cmp.Or(ctx.Err(), errStalled)
}

// fetchIndex downloads a catalog in a goroutine, and sends the result on the returned channel. It holds r.mu, so that no download
// begins after the reader was closed.
func (r *reader) fetchIndex(ctx context.Context, id command.PackID) <-chan fetch {
	done := make(chan fetch, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.ctx.Err(); err != nil {
		done <- fetch{err: err}
		return done
	}
	r.fetching.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(r.ctx, cancel)()
		f := fetch{err: r.requests.Acquire(ctx, indexWeight)}
		if f.err == nil {
			f.data, f.err = bucket.Read(ctx, r.store, id.Cluster+"/"+index.Key(id), 0, bucket.ToEnd)
			r.requests.Release(indexWeight)
		}
		done <- f
	})
	return done
}
