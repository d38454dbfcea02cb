package fsm

import (
	"time"
)

// Finder searches the messages of runs, and computes statistics and summaries. It has no index: it reads the events.
// Each answer shows this node's state, which can be behind the committed state. It can be called from any goroutine.
type Finder struct {
	state     *state
	pacer     *pacer
	summaries *summaryCache
	scanTime  time.Duration // Config.ScanTime
}

func newFinder(s *state, applied *waitIndex, scanTime time.Duration) Finder {
	return Finder{state: s, pacer: newPacer(applied), summaries: newSummaryCache(), scanTime: scanTime}
}
