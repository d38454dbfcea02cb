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

// scannedThread is a thread whose calls are not all counted yet.
type scannedThread struct {
	id      event.ThreadID
	runs    []scannedRun             // the newest first
	settled []projection.SettledCall // the memory for those of its runs
}

// scannedRun is a run of a thread whose calls are not counted yet.
type scannedRun struct {
	number   uint64 // in its thread
	loggedAt event.Time
	// needsLater says that later runs can have results for its calls, and that the filter can omit them.
	needsLater bool
	calls      projection.ThreadTally // its Tally is nil if the run is settled, or does not matter for any call
	countsIn   subtotals
}

// needsEarlier reports whether the calls that a run has streamed can belong to earlier runs.
func (run *scannedRun) needsEarlier() bool {
	return run.calls.Counted && run.calls.Resumes() && len(run.calls.Calls) > 0
}

// mayOmitLaterRuns reports whether a filter can select a run without selecting the later runs of its thread.
func mayOmitLaterRuns(filter *event.RunFilter) bool {
	return filter.Status != "" || filter.Until != nil || filter.Prefix != "" || filter.Agent != "" || !filter.Metadata.IsZero()
}

// addToThread counts the calls of a run if no other run can change them. It keeps what the other runs of the thread need.
func (c *statsRequest) addToThread(ctx context.Context, threadID []byte, r *foundRun, calls projection.ThreadTally, countsIn subtotals) (err error) {
	thread := c.threads[event.ThreadID(threadID)]
	isOnlyRun, isSettled := calls.Number == 1 && thread == nil && !c.needsLaterRuns(r, calls.Tally), calls.IsSettled()
	if isOnlyRun || isSettled {
		alone := []projection.ThreadTally{calls}
		c.sum.AddCalls(alone)
		countsIn.addCalls(&alone[0])
	}
	if isOnlyRun {
		return nil
	}
	if thread == nil {
		thread = c.addThread(event.ThreadID(threadID))
	}
	run := scannedRun{number: calls.Number, loggedAt: r.loggedAt}
	if isSettled {
		first := len(thread.settled)
		thread.settled = calls.AppendSettledCalls(thread.settled)
		run.calls.Settled = thread.settled[first:]
	} else if run, err = c.keep(r, calls); err != nil {
		return err
	}
	run.countsIn = countsIn
	if thread.runs = append(thread.runs, run); run.number > 1 {
		return nil
	}
	delete(c.threads, thread.id)
	c.spare = append(c.spare, thread)
	return c.countThread(ctx, thread)
}

func (c *statsRequest) addThread(id event.ThreadID) *scannedThread {
	var thread *scannedThread
	if last := len(c.spare) - 1; last >= 0 {
		thread, c.spare = c.spare[last], c.spare[:last]
	} else {
		thread = new(scannedThread)
	}
	*thread = scannedThread{id, thread.runs[:0], thread.settled[:0]}
	c.threads[id] = thread
	return thread
}

// needsLaterRuns reports whether the scan can miss a later result for a call of a run. A call with a result runs again only if
// its run has not finished, in a retry or after its interrupt has reopened.
func (c *statsRequest) needsLaterRuns(r *foundRun, tally *projection.Tally) bool {
	mayMissThem := mayOmitLaterRuns(c.filter) || r.startedAt < r.loggedAt || r.isImported() // later runs can have earlier recorded starts
	return mayMissThem && (tally.Waits() || !hasFinished(r) && tally.AwaitsLaterRuns())
}

func hasFinished(r *foundRun) bool {
	return r.status == event.StatusCompleted || r.status == event.StatusWaiting
}

// keep copies what the calls of a thread need from a run, because a tally is valid only until the next one is read.
func (c *statsRequest) keep(r *foundRun, calls projection.ThreadTally) (scannedRun, error) {
	run := scannedRun{number: calls.Number, loggedAt: r.loggedAt, needsLater: c.needsLaterRuns(r, calls.Tally)}
	// The decisions of a run that has not left its thread's queue have reached no host.
	if calls.Resumes() && !hasFinished(r) {
		if exists, err := c.readHead(r); !exists || r.head.Dispatch.QueuedOrSkipped() {
			return run, err
		}
	}
	if calls.ConcernsCalls() {
		run.calls, run.calls.Tally = calls, calls.CloneCalls()
	}
	return run, nil
}

// countRemainingThreads counts the calls of the threads whose first runs the scan has not met.
func (c *statsRequest) countRemainingThreads(ctx context.Context) error {
	var needNeighbours []*scannedThread
	for _, thread := range c.threads { // in any order: only sums come of it
		if slices.ContainsFunc(thread.runs, func(run scannedRun) bool { return run.needsEarlier() || run.needsLater }) {
			needNeighbours = append(needNeighbours, thread)
		} else if err := c.countThread(ctx, thread); err != nil {
			return err
		}
	}
	// Runs of the same time are in the same file of the index, and only a few files are open at once.
	slices.SortFunc(needNeighbours, func(a, b *scannedThread) int { return cmp.Compare(a.runs[0].loggedAt, b.runs[0].loggedAt) })
	for _, thread := range needNeighbours {
		if err := c.countThread(ctx, thread); err != nil {
			return err
		}
	}
	return nil
}

// countThread counts the remaining calls of a thread.
func (c *statsRequest) countThread(ctx context.Context, thread *scannedThread) error {
	runs := thread.runs
	if !slices.ContainsFunc(runs, func(run scannedRun) bool { return run.calls.Tally != nil }) {
		return nil
	}
	byNumber := func(a, b scannedRun) int { return compareNumber(a, b.number) }
	slices.Reverse(runs) // nearly always sorts them
	slices.SortFunc(runs, byNumber)
	for _, number := range missingNeighbours(runs) {
		run, exists, err := c.readNeighbour(ctx, thread.id, number)
		if err != nil {
			return err
		}
		if !exists {
			break // the thread ends here
		}
		runs = append(runs, run)
	}
	if len(runs) > len(thread.runs) {
		slices.SortFunc(runs, byNumber)
	}
	c.tallies = c.tallies[:0]
	for i := range runs {
		c.tallies = append(c.tallies, runs[i].calls)
	}
	c.sum.AddCalls(c.tallies)
	for i := range runs {
		runs[i].countsIn.addCalls(&c.tallies[i])
	}
	return nil
}

// missingNeighbours returns the numbers of the runs that can share a call with a counted one, and are not among runs. Both lists
// are in ascending order.
func missingNeighbours(runs []scannedRun) (missing []uint64) {
	var awaiting uint64 // the last run so far with a call whose outcome can still change
	for _, run := range runs {
		first, last := run.number, run.number
		switch reach := max(run.number, neighbourRuns+1) - neighbourRuns; {
		case run.calls.Tally == nil:
			continue
		case run.needsEarlier():
			first = reach
		case awaiting > 0 && len(run.calls.Late) > 0:
			first = max(reach, awaiting) // a run between them can have used the id again, and then the result is that call's
		}
		if run.calls.AwaitsLaterRuns() {
			awaiting = run.number
		}
		if run.calls.Counted && run.needsLater {
			last += neighbourRuns
		}
		for number := first; number <= last && first < last; number++ {
			if _, isScanned := slices.BinarySearchFunc(runs, number, compareNumber); !isScanned {
				missing = append(missing, number)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

func compareNumber(run scannedRun, number uint64) int { return cmp.Compare(run.number, number) }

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
