package project

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// An agent asks with the interrupt "refund-1" for 10 euros, and later with the same id for 900. An approval without
// [event.AskedByKey] can come from a tab that still shows 10. So it counts only if the id has always asked the same.

// raisedInterrupts reads what the runs of one thread have asked.
type raisedInterrupts struct {
	reader *ProjectionReader
	runs   []*state.RunRead
}

// raisedOnlyThis reports whether all runs that have raised the id of i have asked the same. That is unknown, and so false, if the last
// of the former ones is deleted.
func (qs raisedInterrupts) raisedOnlyThis(ctx context.Context, i *stored.Interrupt, same func(a, b projection.Interrupt) bool) (bool, error) {
	runs := qs.runs
	indexOf := func(sid stored.StreamID) int {
		return slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.SID == sid })
	}
	if indexOf(i.RaisedBy) < 0 || indexOf(i.FormerlyRaisedBy) < 0 {
		return false, nil
	}
	present, err := qs.of(ctx, runs[indexOf(i.RaisedBy)], i.ID)
	if present == nil || err != nil {
		return false, err
	}
	for _, s := range slices.Backward(runs) {
		if s.Run.Status != event.StatusWaiting || s.Run.SID == i.RaisedBy {
			continue
		}
		former, err := qs.of(ctx, s, i.ID)
		switch {
		case err != nil:
			return false, err
		case former == nil:
		case !same(*former, *present):
			return false, nil
		// A later approval has passed this check, and so has compared the older questions with this one.
		case isOlder(s.Run.SID, i.ApprovedBy) && !i.Pinned:
			return true, nil
		}
	}
	return true, nil
}

// of returns what a run has asked with the id of an interrupt, or nil.
func (qs raisedInterrupts) of(ctx context.Context, interrupted *state.RunRead, id string) (*projection.Interrupt, error) {
	var q projection.Interrupt
	var callID string
	err := interrupted.Each(ctx, interrupted.Run.Terminal, func(r event.Record) bool {
		q.Interrupt, callID = slices.Clone(interrupts.RaisedInterrupt(r.Raw, id)), interrupts.CallsOfInterrupts(r.Raw)[id]
		return false
	})
	if q.Interrupt == nil || err != nil {
		return nil, err
	}
	if callID == "" {
		return &q, nil
	}
	// Usually the run has made the call itself, and its branch need not be read.
	if q.Call, err = qs.callIn(ctx, []*state.RunRead{interrupted}, callID); !q.Call.Known && err == nil {
		branch, _ := branchTo(qs.runs, interrupted.Run.ID)
		q.Call, err = qs.callIn(ctx, branch, callID)
	}
	return &q, err
}

// callIn returns the call that the last of the runs means with an id.
func (qs raisedInterrupts) callIn(ctx context.Context, runs []*state.RunRead, id string) (projection.Call, error) {
	transcript, err := qs.reader.foldRuns(ctx, runs, projection.KindTranscript, runs[len(runs)-1].Run.Tail)
	if err != nil {
		return projection.Call{}, err
	}
	return projection.CallOfEvent(transcript, id), nil
}
