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
	if tally == nil {
		return false, err
	}
	if called := tally.Called(s.query.Tool); called || len(tally.Late) == 0 {
		return called, err
	}
	wanted := make(map[projection.CallKey]projection.LateResult)
	for _, late := range tally.Late {
		wanted[late.Call] = late
	}
	compared := 0
	for earlier, err := range s.runs(ctx, s.may, &event.RunFilter{ThreadID: event.ThreadID(thread)}, r.sid) {
		if err == nil {
			tally, _, err = s.tally(ctx, earlier)
		}
		if err != nil && !errors.Is(err, errSkipped) {
			return false, err
		}
		if tally != nil && s.hasCallOfTool(tally, wanted) {
			return true, nil
		}
		if compared++; len(wanted) == 0 || compared == runsBeforeResult {
			break
		}
	}
	return false, nil
}

// hasCallOfTool reports whether a run has made the call of a wanted result, and that call is for the query's tool. A result in a list
// counts only if its call still waits, because it can be mere history. It removes the results that no older run can explain.
func (s *search) hasCallOfTool(tally *projection.Tally, wanted map[projection.CallKey]projection.LateResult) bool {
	for i, call := range slices.Backward(tally.Calls) {
		result, isWanted := wanted[tally.Started[i]]
		if isWanted && call.Name == s.query.Tool && (result.Streamed || call.Waiting != 0) {
			return true
		}
		delete(wanted, tally.Started[i])
	}
	for _, late := range tally.Late {
		if !wanted[late.Call].Streamed {
			delete(wanted, late.Call)
		}
	}
	return false
}
