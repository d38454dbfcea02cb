package search

import (
	"log/slog"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/internal/prices"
)

// Settings are the settings of a [Finder] and its [Indexer]. They have no defaults. The indexer adds ended runs to this node's
// search index, which has a row of facts and the words of each. The archive has index files of its own for archived runs.
type Settings struct {
	Indexes    IndexSource   // reads the archive's index files; nil: searches do without them
	ScanTime   time.Duration // how long one request reads runs
	IndexEvery time.Duration // the time between two rounds of the indexer; 0: it makes none by itself
	IndexBytes int64         // above this size, the index keeps only the rows of archived runs, without their words
	SpareDisk  func() uint64 // how many bytes new files may have; nil: there is enough
	Prices     *prices.Table // from [prices.Table.WithShortNames]; nil: there are no costs
	Logger     *slog.Logger
}

// Finder searches the messages of runs, and computes statistics and summaries. It uses the index where that has the runs,
// and reads the events of the others. Each result shows this node's state, which can be behind the committed state. It can
// be called from any goroutine.
type Finder struct {
	state     *state.State
	index     *Index
	settings  *Settings
	throttle  *throttle     // limits the processor time of scans, which are the reads of many runs
	largeRuns chan struct{} // one element for each scan that reads a large run
	tallies   *tallyCache   // the counts of open runs, such as their tokens
	sums      *threadSums   // the cached summaries of threads

	followed *memory.Cache[event.ThreadID, followedThread] // the calls that the runs of a thread share
}

// NewFinder returns a finder for s and its search index. applied returns the last applied entry of the Raft log. While that
// grows, the node is busy with writes, and scans take longer pauses.
func NewFinder(s *state.State, searchIndex *Index, settings *Settings, applied func() uint64) Finder {
	return Finder{
		state: s, index: searchIndex, settings: settings, throttle: newThrottle(applied, scanShare),
		largeRuns: make(chan struct{}, maxLargeRuns), tallies: newTallyCache(), sums: &threadSums{state: s},
		followed: memory.NewCache[event.ThreadID, followedThread](cachedFollowedBytes),
	}
}
