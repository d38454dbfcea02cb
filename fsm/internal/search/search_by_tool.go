package search

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// After an approval, a tool's result is in a later run than its call. A search for the tool must find both runs, but only the
// earlier one knows the tool's name.

// runsBeforeResult is in how many earlier runs a search looks for the call of a result. It is nearly always in the run before.
const runsBeforeResult = 100

// usesTool reports whether a run has called the query's tool, or has the result of such a call.
func (s *search) usesTool(ctx context.Context, r *foundRun) (bool, error) {
	tally, thread, err := s.tally(ctx, r)
	if tally == nil || tally.Called(s.query.Tool) || len(tally.Late) == 0 {
		return tally != nil && tally.Called(s.query.Tool), err
	}
	wanted := make(map[projection.CallKey]bool)
	for _, late := range tally.Late {
		wanted[late.Call] = true
	}
	compared := 0
	for earlier, err := range s.runs(ctx, s.may, &event.RunFilter{ThreadID: event.ThreadID(thread)}, r.sid) {
		if err == nil {
			tally, _, err = s.tally(ctx, earlier)
		}
		if err != nil && !errors.Is(err, errSkipped) {
			return false, err
		}
		if tally != nil && s.leavesToolWaiting(tally, wanted) {
			return true, nil
		}
		if compared++; len(wanted) == 0 || compared == runsBeforeResult {
			break
		}
	}
	return false, nil
}

// leavesToolWaiting reports whether a run has left one of the wanted calls without a result, and that call is for the query's tool. It
// removes from wanted the calls that the run has streamed or has a result for, because a later list only repeats their results.
func (s *search) leavesToolWaiting(tally *projection.Tally, wanted map[projection.CallKey]bool) bool {
	if slices.ContainsFunc(tally.Calls, func(c projection.TalliedCall) bool { return wanted[c.Waiting] && c.Name == s.query.Tool }) {
		return true
	}
	for _, call := range tally.Started {
		delete(wanted, call)
	}
	for _, late := range tally.Late {
		delete(wanted, late.Call)
	}
	return false
}
