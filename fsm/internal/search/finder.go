package search

import (
	"log/slog"
	"time"

	"github.com/runlog/runlog/fsm/internal/state"
)

// Settings are the settings of a [Finder] and its [Indexer]. They have no defaults.
type Settings struct {
	Indexes    IndexSource   // nil: searches read the archived runs without a row
	ScanTime   time.Duration // how long one request reads runs
	IndexEvery time.Duration // the time between two rounds of the indexer; 0: it makes none by itself
	IndexBytes int64         // the size of the index above which it drops the words of archived runs
	SpareDisk  func() uint64 // how many bytes new files may have; nil: there is enough
	Logger     *slog.Logger
}

// Finder searches the messages of runs, and computes statistics and summaries. It uses the index where that has the runs,
// and reads the events of the others. Each result shows this node's state, which can be behind the committed state. It can
// be called from any goroutine.
type Finder struct {
	state     *state.State
	index     *Index
	settings  *Settings
	throttle  *throttle
	largeRuns chan struct{} // one element for each scan that reads a large run
	tallies   *tallyCache
	sums      *threadSums
}

// NewFinder returns a finder for s and its index. Its scans rest longer while the applied index grows.
func NewFinder(s *state.State, dir *Index, settings *Settings, applied func() uint64) Finder {
	return Finder{
		state: s, index: dir, settings: settings, throttle: newThrottle(applied, scanShare), largeRuns: make(chan struct{}, maxLargeRuns),
		tallies: newTallyCache(), sums: &threadSums{state: s},
	}
}
