package search

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/projection"
)

// Run A calls "refund" and ends with an interrupt. Run B brings the approval, streams the call again, and has its result. The call
// counts once, in A, with B's result.
//
// The scan goes from the newest run to the oldest. So it collects the runs of each thread, and counts their calls when it has
// reached the thread's first run, or its own end. A filter or a period can select only one of A and B. The other one is then read,
// too, but does not count.

// neighbourRuns is how far from a selected run the statistics look for the beginning or the result of its calls. That is nearly
// always in the next run.
const neighbourRuns = 10

// scannedRun is a run of a thread whose calls are not counted yet.
type scannedRun struct {
	number uint64                 // in its thread
	calls  projection.ThreadTally // its Tally is nil if the run does not matter for any call
}

// mayOmitLaterRuns reports whether a filter can select a run without selecting the later runs of its thread.
func mayOmitLaterRuns(filter *event.RunFilter) bool {
	return filter.Status != "" || filter.Until != nil || filter.Prefix != "" || filter.Agent != "" || !filter.Metadata.IsZero()
}

// addToThread keeps a run until the calls of its thread are counted.
func (c *statsRequest) addToThread(ctx context.Context, threadID []byte, r *foundRun, calls projection.ThreadTally) error {
	later := c.threads[event.ThreadID(threadID)]
	// Many threads have one run. They need no copy of its tally.
	if isWhole := calls.Number == 1 && later == nil && !(calls.AwaitsLaterRuns() && mayOmitLaterRuns(c.filter)); isWhole {
		c.sum.AddCalls([]projection.ThreadTally{calls})
		return nil
	}
	thread := event.ThreadID(threadID)
	run, err := c.keep(r, calls)
	if err != nil {
		return err
	}
	if run.number > 1 {
		c.threads[thread] = append(later, run)
		return nil
	}
	delete(c.threads, thread)
	return c.countThread(ctx, thread, append(later, run))
}

// keep copies what the calls of a thread need from a run, because a tally is valid only until the next one is read.
func (c *statsRequest) keep(r *foundRun, calls projection.ThreadTally) (scannedRun, error) {
	run := scannedRun{number: calls.Number}
	// The decisions of a run that has not left its thread's queue have reached no host.
	if hasHadTurn := r.status == event.StatusCompleted || r.status == event.StatusWaiting; calls.Resumes() && !hasHadTurn {
		if exists, err := c.readHead(r); !exists || r.head.Dispatch.QueuedOrSkipped() {
			return run, err
		}
	}
	if calls.ConcernsCalls() {
		run.calls, run.calls.Tally = calls, calls.Clone()
	}
	return run, nil
}

// countRemainingThreads counts the calls of the threads whose first runs the scan has not met.
func (c *statsRequest) countRemainingThreads(ctx context.Context) error {
	for thread, runs := range c.threads { // in any order: only sums come of it
		if err := c.countThread(ctx, thread, runs); err != nil {
			return err
		}
	}
	return nil
}

// countThread counts the calls of a thread. runs are those that the scan has met.
func (c *statsRequest) countThread(ctx context.Context, thread event.ThreadID, runs []scannedRun) error {
	byNumber := func(a, b scannedRun) int { return cmp.Compare(a.number, b.number) }
	slices.SortFunc(runs, byNumber)
	for _, number := range missingNeighbours(runs, mayOmitLaterRuns(c.filter)) {
		run, exists, err := c.readNeighbour(ctx, thread, number)
		if err != nil {
			return err
		}
		if !exists {
			break // the thread ends here
		}
		runs = append(runs, run)
	}
	slices.SortFunc(runs, byNumber)
	tallies := make([]projection.ThreadTally, 0, len(runs))
	for _, run := range runs {
		if run.calls.Tally != nil {
			tallies = append(tallies, run.calls)
		}
	}
	c.sum.AddCalls(tallies)
	return nil
}

// missingNeighbours returns the numbers of the runs that can share a call with a counted one, and are not among runs. Both lists
// are in ascending order.
func missingNeighbours(runs []scannedRun, mayLackLater bool) (missing []uint64) {
	next, scanned := uint64(1), runs // next is the lowest number that was not looked at yet
	for _, run := range runs {
		if !run.calls.Counted || len(run.calls.Calls) == 0 {
			continue
		}
		last := run.number
		if mayLackLater && run.calls.AwaitsLaterRuns() {
			last += neighbourRuns
		}
		for next = max(next, run.number-min(run.number, neighbourRuns)); next <= last; next++ {
			for len(scanned) > 0 && scanned[0].number < next {
				scanned = scanned[1:]
			}
			if len(scanned) == 0 || scanned[0].number != next {
				missing = append(missing, next)
			}
		}
	}
	return missing
}

// readNeighbour reads a run that does not count. It has no tally if it is deleted or cannot be read.
func (c *statsRequest) readNeighbour(ctx context.Context, thread event.ThreadID, number uint64) (run scannedRun, exists bool, err error) {
	if err := c.pace.step(ctx); err != nil {
		return run, false, err
	}
	open, deleted, err := c.finder.state.ReadPosition(thread, event.Ordinal(number-1))
	if open == nil {
		return scannedRun{number: number}, deleted != nil, err
	}
	head := read.ListedRun{Run: open.Run}
	open.Close()
	if !readable(head, c.may) {
		return scannedRun{number: number}, true, nil
	}
	found := c.found(head)
	tally, _, err := c.tally(ctx, found)
	if errors.Is(err, errSkipped) {
		err = nil
	}
	if tally == nil {
		return scannedRun{number: number}, true, err
	}
	run, err = c.keep(found, projection.ThreadTally{Tally: tally, Imported: found.isImported()})
	return run, true, err
}
