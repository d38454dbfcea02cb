package steps

import (
	"log/slog"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// A new host replays all steps of a run, and so does each wake after a wait. This file warns if that has become slow.

const (
	// slowReplay is the longest replay of which a host does not warn.
	slowReplay = time.Second
	// manySteps is the number of steps from which a new run would help.
	manySteps = 100
	// smallRun is the number of events up to which the time for reading the run does not count. If so small a run is read
	// slowly, its length is not the cause.
	smallRun = 1000
	// maxSlowRuns is the number of runs after which the process forgets its warnings.
	maxSlowRuns = 10_000
)

// slowRun identifies a run of which a logger has been warned.
type slowRun struct {
	logger *slog.Logger
	id     event.RunID
}

var slowRuns struct {
	sync.Mutex
	warned map[slowRun]bool
}

// timeReplay starts to measure a replay. began is when the host began to read the run. Call caughtUp when the host has replayed
// the steps of the earlier hosts. It warns if there were many and that was slow, once for each run.
func (x *execution) timeReplay(began time.Time) (caughtUp func()) {
	run := x.handle.Run()
	if run.Tail <= smallRun {
		began = time.Now()
	}
	return func() {
		took := time.Since(began)
		// x.probe is set only in a crash test, which gets no warning.
		if took > slowReplay && x.journal.replayed >= manySteps && x.probe == nil && (slowRun{x.logger, run.RunID}).isNew() {
			x.logger.Warn("runlog: the replay of a run is slow, and each wake repeats it. "+
				`Continue in a new run (see "Agents that never end" in queues.md), and put slow code into steps`,
				"run", run.RunID, "steps", x.journal.replayed, "took", took.Round(100*time.Millisecond))
		}
	}
}

// isNew reports whether this is the first call for r.
func (r slowRun) isNew() bool {
	slowRuns.Lock()
	defer slowRuns.Unlock()
	if slowRuns.warned[r] {
		return false
	}
	if slowRuns.warned == nil || len(slowRuns.warned) == maxSlowRuns {
		slowRuns.warned = map[slowRun]bool{}
	}
	slowRuns.warned[r] = true
	return true
}
