package rules

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
)

// This file protects an approval whose run waits behind an older run. Say run B has the approval for the tool call c1, and waits
// behind the open run A. A's events become a part of B's history. So A must not write another call c1, which B would execute, nor
// raise another interrupt with the approved id.
//
// Of a stored interrupt, Call is the id of its tool call, RaisedBy the run that has raised it, and ApprovedBy the run with the approval.

// checkApprovalsBehind refuses events of r that would replace a tool call or an interrupt that another open run has approved.
func checkApprovalsBehind(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
	open := tx.state.OpenRuns.InThread(r.Thread)
	if len(open) < 2 {
		return nil, nil
	}
	t, err := tx.state.FindThread(r.Thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := tx.state.InterruptsOf(&t, r.Thread)
	if err != nil {
		return nil, err
	}
	approved := approvedBy(all, open[1:]) // the oldest open run waits behind no other
	if len(approved) == 0 {
		return nil, nil
	}
	for _, id := range stored.SortedKeys(approved) {
		i := approved[id]
		// r comes before the approving run, and an event puts whole calls into the transcript. The node that proposed it had to
		// compare these with all approvals of the thread, and has missed one.
		if i.Call != "" && createdBefore(r.SID, i.ApprovedBy) && lacksReview(&t, events) {
			return &event.StaleReview{}, nil
		}
		if r.SID == i.ApprovedBy {
			continue
		}
		// If r has its own approval for this call, it may write the call.
		hasOwnApproval := hasApproval(all, r.SID, i.Call)
		for n := range events {
			if hasOwnApproval && writesCall(tx, &events[n]) {
				continue
			}
			switch displaced, err := displaces(tx, r, &events[n], i); {
			case err != nil:
				return nil, err
			case displaced:
				const reason = "another open run has the answer to interrupt %q, so a new call or interrupt needs another id"
				return &event.InvalidEvent{Index: n, Reason: fmt.Sprintf(reason, i.ID)}, nil
			}
		}
	}
	return nil, nil
}

// approvedBy returns the interrupts that one of the runs has approved. Usually there are none, and it allocates nothing.
func approvedBy(all threadInterrupts, runs []*stored.OpenRun) (approved threadInterrupts) {
	for id, i := range all { // in any order
		if !slices.ContainsFunc(runs, func(o *stored.OpenRun) bool { return o.SID == i.ApprovedBy }) {
			continue
		}
		if approved == nil {
			approved = make(threadInterrupts)
		}
		approved[id] = i
	}
	return approved
}

// writesCall reports whether an event can change a tool call. From [command.LevelIdleRuns] on, an approval counts although an idle
// older run has started the call. That run could still add arguments, so TOOL_CALL_ARGS counts, too. Below that level, such an
// approval is refused, so checking the start of a call is enough.
func writesCall(tx *transaction, e *event.Event) bool {
	t := e.Header.Type
	return t == event.TypeToolCallStart || t == event.TypeToolCallChunk || t == event.TypeToolCallArgs && tx.level >= command.LevelIdleRuns
}

// displaces reports whether an event of r writes the call of the approved interrupt i again, or raises another interrupt with its id.
func displaces(tx *transaction, r *stored.Run, e *event.Event, i *stored.Interrupt) (bool, error) {
	// A call matters only in a run before the approving one. Its id can be spelled with a suffix, such as "c1--2".
	if writesCall(tx, e) {
		return createdBefore(r.SID, i.ApprovedBy) && slices.Contains(interrupts.SpellingsOfCall(i.Call), e.Header.ID), nil
	}
	// Dialogue.Raised has the ids of the interrupts that the event raises.
	if d := e.Header.Dialogue; d == nil || !slices.Contains(d.Raised, i.ID) {
		return false, nil
	}
	// From here on, r raises an interrupt with i's id. Without a tool call, that matters only if the approval names the interrupted
	// run that it is for (Pinned).
	if i.Call == "" {
		return i.Pinned && !mayRepeatInterrupts(r), nil
	}
	// The same interrupt id for another call.
	if interrupts.CallsOfInterrupts(e.Raw)[i.ID] != i.Call {
		return true, nil
	}
	return meansOlderCall(tx, r, i)
}

// meansOlderCall is for a run r that raises an interrupt with the same id and the same call id as the approved interrupt i. It
// reports whether r means a different call. For example, the runs X and Y overlap, and each writes its own call c1. Y raises its
// interrupt first, and it is approved. If the older X, which is r, now raises its own, the approving run could execute X's c1.
// The two mean the same call only if both repeat the interrupt of a third run.
func meansOlderCall(tx *transaction, r *stored.Run, i *stored.Interrupt) (bool, error) {
	if tx.level < command.LevelIdleRuns || !createdBefore(r.SID, i.RaisedBy) {
		return false, nil
	}
	interrupted, err := tx.state.RunOf(i.RaisedBy)
	if err != nil {
		return false, err
	}
	// Y has written its call itself, so r means another one.
	if !mayRepeatInterrupts(interrupted) {
		return true, nil
	}
	// Otherwise r means another call if it has written one with this id itself.
	return hasCall(tx, r, i.Call)
}

// mayRepeatInterrupts reports whether r has resumed interrupts. Such a run can raise the other open ones again, with the same ids.
func mayRepeatInterrupts(r *stored.Run) bool { return r.Resumes > 0 }

// carryOver keeps an approval when [recordRaisedInterrupts] replaces an interrupt by i, a new one with the same id.
//
// FormerlyRaisedBy becomes the newest of the runs that have raised this id before. If that is newer than i's own run,
// readers know that the current transcript can have another call under the call's id.
func carryOver(i, replaced *stored.Interrupt) {
	i.ApprovedBy, i.Pinned, i.FormerlyRaisedBy = replaced.ApprovedBy, replaced.Pinned, replaced.RaisedBy
	if createdBefore(replaced.RaisedBy, replaced.FormerlyRaisedBy) {
		i.FormerlyRaisedBy = replaced.FormerlyRaisedBy
	}
}
