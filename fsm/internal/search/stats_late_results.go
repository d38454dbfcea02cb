package search

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/projection"
)

// A tool call can get its result in a later run of the thread. Run A calls "refund" and ends with an interrupt. Run B brings the
// approval, and has the result: an error. Statistics must count A's call as failed.
//
// Runs are counted from the newest to the oldest, so B's late result is usually known before A's call. But a filter can select A
// and omit B. Then the request reads the runs after A, only for their late results and for the calls that they stream again.

// mayOmitLaterRuns reports whether a filter can select a run without selecting the later runs of its thread.
func mayOmitLaterRuns(filter *event.RunFilter) bool {
	return filter.Status != "" || filter.Until != nil || filter.Prefix != "" || filter.Agent != "" || !filter.Metadata.IsZero()
}

// runsAfterCall is in how many later runs statistics with a filter look for the result of a call. It is nearly always
// in the next one.
const runsAfterCall = 10

// addLaterResults gives the statistics the late results of the runs after run in its thread.
func (c *statsRequest) addLaterResults(ctx context.Context, run *foundRun) error {
	if exists, err := c.readHead(run); !exists {
		return err
	}
	head := run.head
	// c.readLaterFrom has the run of each thread for which this was last done. The runs after that one are not read twice.
	doneAfter, hasDone := c.readLaterFrom[head.Thread]
	c.readLaterFrom[head.Thread] = head.Ordinal
	var later []*projection.Tally
	for next, err := range read.ListRuns(ctx, c.finder.state, event.RunQuery{ThreadID: head.Thread, Ascending: true}, head.SID, nil) {
		if err == nil {
			err = c.pace.step(ctx)
		}
		if err != nil {
			return err
		}
		if len(later) == runsAfterCall || hasDone && next.Ordinal > doneAfter {
			break
		}
		if !readable(next, c.may) {
			continue
		}
		tally, _, err := c.tally(ctx, c.found(next))
		if err != nil && !errors.Is(err, errSkipped) {
			return err
		}
		if tally != nil {
			later = append(later, tally.Clone())
		}
	}
	// The statistics need the late results of the newest run first.
	for _, tally := range slices.Backward(later) {
		c.sum.AddLateResults(tally, head.Thread)
	}
	return nil
}
