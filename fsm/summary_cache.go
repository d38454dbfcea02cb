package fsm

import (
	"math"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

const (
	cachedTallyBytes      = 24 << 20
	cachedThreadSummaries = 8 << 10 // usually about 400 bytes each
)

// summaryCache keeps the tallies of runs and the summaries of threads in memory. Only reads fill it. Nothing of a
// deleted run can be read from it: a run is looked up before its tally, and a deletion makes a thread's entry invalid.
type summaryCache struct {
	threads *lru.Cache[event.ThreadID, endedRuns]

	mu    sync.Mutex
	runs  *simplelru.LRU[stored.StreamID, talliedRun]
	bytes int // of runs
}

// endedRuns is the summary of a thread's first runs, which have all ended.
type endedRuns struct {
	sum     projection.ThreadSummary
	count   uint64
	last    stored.StreamID
	deleted uint64 // how many runs of the thread had been deleted; the entry is valid until this changes
}

// talliedRun is the tally of a run's events before tail.
type talliedRun struct {
	tail    event.Offset
	tally   *projection.Tally   // never changed
	tallier *projection.Tallier // continues at tail; nil if the run has ended
	bytes   int
}

func newSummaryCache() *summaryCache {
	c := &summaryCache{threads: must(lru.New[event.ThreadID, endedRuns](cachedThreadSummaries))}
	c.runs = must(simplelru.NewLRU(math.MaxInt32, func(_ stored.StreamID, r talliedRun) { c.bytes -= r.bytes }))
	return c
}

// take returns what is known about a run up to tail, or the zero value. If the entry ends before tail, take removes it.
// The caller then owns its tallier.
func (c *summaryCache) take(run stored.StreamID, tail event.Offset, wanted bool) talliedRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, _ := c.runs.Peek(run)
	switch {
	case known.tail > tail:
		return talliedRun{}
	case known.tail < tail:
		c.runs.Remove(run)
	case wanted:
		c.runs.Get(run)
	}
	return known
}

// put keeps a tally. wanted says that a list shows the run, and will probably ask again. Other tallies are kept only
// while there is free space, so that a scan does not push out what lists need.
func (c *summaryCache) put(run stored.StreamID, r talliedRun, wanted bool) {
	if r.bytes = r.tally.Size(); r.tallier != nil {
		r.bytes += r.tallier.Size()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.bytes > cachedTallyBytes/4 || !wanted && c.bytes+r.bytes > cachedTallyBytes {
		return
	}
	c.runs.Remove(run)
	c.runs.Add(run, r)
	for c.bytes += r.bytes; c.bytes > cachedTallyBytes; {
		c.runs.RemoveOldest()
	}
}
