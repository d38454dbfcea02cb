package search

import (
	"context"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

const cachedTallyBytes = 24 << 20

// tallyCache keeps the tallies of open runs, so that lists and statistics read only their new events. A tally has the counts
// of a run, such as its tokens and tool calls, and a tallier computes it. Ended runs have rows in the index instead.
type tallyCache struct {
	mu    sync.Mutex
	runs  simplelru.LRUCache[stored.StreamID, talliedRun]
	bytes int
}

// talliedRun is the tally of a run's events before tail.
type talliedRun struct {
	tail    event.Offset
	tally   *projection.Tally   // never changed
	tallier *projection.Tallier // continues at tail
	bytes   int
}

func newTallyCache() *tallyCache {
	c := new(tallyCache)
	c.runs, _ = simplelru.NewLRU(math.MaxInt32, func(_ stored.StreamID, r talliedRun) { c.bytes -= r.bytes }) // the size is valid
	return c
}

// tally returns the tally of a run. It reads only the events that the cache has not seen. If titles is false, the tally may
// lack the titles of the run and its thread. scanPace lets the reading rest, so that it does not take all of the processor.
func (c *tallyCache) tally(ctx context.Context, run *state.RunRead, scanPace *pace, titles bool) (*projection.Tally, error) {
	cached := c.take(run.SID, run.Tail)
	switch {
	// The caller needs titles, and the cached tally was computed without them. So begin again.
	case cached.tally != nil && cached.tally.Untitled && titles:
		cached = talliedRun{}
	case cached.tally != nil && cached.tail == run.Tail:
		return cached.tally, nil
	}
	if cached.tallier == nil {
		begin := projection.NewUntitledTallier
		if titles {
			begin = projection.NewTallier
		}
		cached.tallier = begin()
	}
	if err := feed(ctx, run, cached.tail, scanPace, cached.tallier.Apply); err != nil {
		return nil, err
	}
	// The tally is brought up to date for each run, but only that of an open run goes into the cache.
	cached.tail, cached.tally = run.Tail, cached.tallier.Tally()
	if cached.tally.Number = uint64(run.Run.Ordinal) + 1; !run.Run.Ended() {
		c.put(run.SID, cached)
	}
	return cached.tally, nil
}

// take returns what is known about a run up to tail, or the zero value. If the entry ends before tail, take removes it.
// The caller then owns its tallier.
func (c *tallyCache) take(run stored.StreamID, tail event.Offset) talliedRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached, _ := c.runs.Get(run)
	switch {
	// The cache is ahead of this caller's view of the run, and a tally cannot go back.
	case cached.tail > tail:
		return talliedRun{}
	case cached.tail < tail:
		c.runs.Remove(run)
	}
	return cached
}

func (c *tallyCache) put(run stored.StreamID, r talliedRun) {
	// A very large entry would displace too many others.
	if r.bytes = r.tally.Size() + r.tallier.Size(); r.bytes > cachedTallyBytes/4 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs.Remove(run) // subtracts the bytes of an old entry, which Add alone would not do
	c.runs.Add(run, r)
	for c.bytes += r.bytes; c.bytes > cachedTallyBytes; {
		c.runs.RemoveOldest()
	}
}
