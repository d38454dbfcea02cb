package search

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/internal/memory"
)

// CountedRuns is [read.RunReader.Runs] with three filters of the statistics: the tool, the cause, and inherited values. So it lists
// the runs behind their figures. It checks run by run. allows decides about the runs that pass on values, and about exceptions. If it
// needs the tally of a run that the archive does not give, the error is [event.ErrArchiveUnavailable].
func (f *Finder) CountedRuns(ctx context.Context, q event.RunQuery, allows reads.Allows) (runs []event.Run, next string, err error) {
	sc, tool := f.newScan(f.throttle.begin()), event.ShortName(q.Tool)
	defer sc.pace.end()
	var inherited *inheritedFilter
	if q.InheritMetadata {
		inherited = newInheritedFilter(q.Metadata, q.Agent, sc, allows)
		q.Metadata, q.Agent = event.Labels{}, ""
	}
	reading := memory.WithoutBudget(ctx) // the request's budget is only for the response
	return read.RunsWhere(ctx, f.state, q, func(head read.ListedRun) (bool, error) {
		if q.Cause != "" && !head.Status.HasError() {
			return false, nil
		}
		if isSelected, err := inherited.selects(reading, &foundRun{head: head}); !isSelected || tool == "" && q.Cause == "" {
			return isSelected, err
		}
		if err := sc.pace.step(reading); err != nil {
			return false, err
		}
		tally, _, err := sc.tally(reading, sc.found(head))
		if errors.Is(err, errSkipped) {
			err = event.ErrArchiveUnavailable
		}
		if err != nil || tally == nil {
			return false, err
		}
		failure, _ := visibleFailure(tally, head, allows)
		return (tool == "" || tally.Called(tool)) && (q.Cause == "" || q.Cause == event.CauseOf(failure.Code, failure.Exception)), nil
	})
}
