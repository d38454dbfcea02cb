package project

import (
	"math"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// Cache has the transcripts that a [ProjectionReader] has computed from the current store.
type Cache struct{ transcripts *transcriptCache }

// Reset empties the cache. It must be called for each new store, also the first, with the state's lock held exclusively.
// Reads that have begun keep the old transcripts, so they cannot add to the new ones.
func (c *Cache) Reset() { c.transcripts = newTranscriptCache(largePoolLimit()) }

// transcriptCache keeps the transcripts of the threads that were read last. Chat frontends read the same thread again and
// again, and between two reads only its newest run changes. So a read processes only the events since the last one.
type transcriptCache struct {
	mu sync.Mutex
	// Large transcripts, such as those with many attached files, have their own pool, so that they do not displace all others.
	usual, large *transcriptPool
}

// transcriptPool is an LRU cache that limits the bytes of its transcripts, as [projection.MemoryOf] estimates them.
type transcriptPool struct {
	byID        simplelru.LRUCache[transcriptKey, *threadTranscript]
	used, limit int
}

func newTranscriptPool(limit int) *transcriptPool {
	r := &transcriptPool{limit: limit}
	// NewLRU fails only if the size is not positive.
	r.byID, _ = simplelru.NewLRU(cachedTranscripts, func(_ transcriptKey, t *threadTranscript) { r.used -= t.size })
	return r
}

// add removes the transcripts that were not read for the longest time, until the new one fits.
func (r *transcriptPool) add(id transcriptKey, t *threadTranscript) {
	if t.size > r.limit {
		return // it would displace all others, and then itself
	}
	r.byID.Add(id, t)
	r.used += t.size
	for r.used > r.limit {
		r.byID.RemoveOldest()
	}
}

// poolFor returns the pool for a transcript of this size.
func (c *transcriptCache) poolFor(size int) *transcriptPool {
	if size > largeTranscriptBytes && size <= c.large.limit {
		return c.large
	}
	return c.usual
}

// largePoolLimit returns the limit of all large transcripts.
func largePoolLimit() int {
	// A negative argument only reads the limit. It is MaxInt64 if none is set.
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return int(min(limit/largeShare, math.MaxInt))
	}
	return defaultLargeBytes
}

// entry returns a thread's transcript. If the cache has none, it adds an empty one.
func (c *transcriptCache) entry(id transcriptKey) *threadTranscript {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range []*transcriptPool{c.usual, c.large} {
		if t, ok := r.byID.Get(id); ok {
			return t
		}
	}
	t := new(threadTranscript)
	c.usual.add(id, t)
	return t
}

// acquire returns the locked [transcriptCache.entry]. It returns nil if the holder of the lock waits for the archive or for
// memory. The reader then computes a transcript of its own.
func (c *transcriptCache) acquire(id transcriptKey) *threadTranscript {
	if t := c.entry(id); t.lock.acquire() {
		return t
	}
	return nil
}

// release unlocks a transcript, and puts it into the pool for its new size.
func (c *transcriptCache) release(id transcriptKey, t *threadTranscript) {
	size := 0
	if t.fold != nil {
		size = projection.MemoryOf(t.fold)
	}
	t.lock.release()
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.poolFor(t.size)
	if now, ok := old.byID.Peek(id); !ok || now != t {
		return // it was removed meanwhile
	}
	old.byID.Remove(id)
	t.size = size
	c.poolFor(size).add(id, t)
}

// transcriptKey names the transcript of a whole thread, or that of its newest branch.
type transcriptKey struct {
	thread event.ThreadID
	branch bool
	// behind names a second copy of a large branch, which ends earlier. Hosts read up to the user's message, while browsers
	// read to the end. A cached transcript can only take further events, and cannot go back, so one copy cannot serve both.
	behind bool
}

const (
	cachedTranscripts     = 1 << 10
	cachedTranscriptBytes = 64 << 20
	largeTranscriptBytes  = cachedTranscriptBytes / 4
	// Large transcripts get this part of the runtime's memory limit, or the default if it has none.
	largeShare        = 4
	defaultLargeBytes = 512 << 20
)

// threadTranscript is the transcript of a thread up to a position.
type threadTranscript struct {
	lock    cacheLock          // held while somebody reads or continues the transcript
	fold    projection.Fold    // nil: nobody has computed it yet
	at      event.ThreadCursor // all events before it are in the fold
	begun   bool               // the run at the cursor has begun in the fold
	deleted uint64             // the thread's count of deleted runs for which the fold is valid: see deletedRuns
	branch  cachedBranch       // only for the transcript of a branch

	size int // in its pool; protected by transcriptCache.mu
}

// cachedBranch describes the runs in the transcript of a thread's newest branch. The last of them is its head.
type cachedBranch struct {
	head    stored.StreamID
	runs    []projection.ThreadRun
	missing event.RunID // the parent at which the branch stops because it was not found, or empty
	// afterDeleted is [projection.ThreadFold.AfterDeleted].
	afterDeleted []event.RunID
}

func newTranscriptCache(largeBytes int) *transcriptCache {
	return &transcriptCache{usual: newTranscriptPool(cachedTranscriptBytes), large: newTranscriptPool(largeBytes)}
}
