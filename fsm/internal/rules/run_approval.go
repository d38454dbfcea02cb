package rules

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// An approval covers only the call that the approver saw. An [event.Review] covers the runs that have ended, and listed calls.
// These rules cover the open runs before the answer, whose events still become part of the answer's history.

// threadInterrupts has the interrupts of a thread by the hash of their ids.
type threadInterrupts = map[stored.Fingerprint]*stored.Interrupt

// checkApprovals refuses events that would let an answer count for something else. checkAnswers has accepted them. Below
// [event.LevelConversations], it refuses nothing: no event has a review, and no interrupt has a call or an approval.
func checkApprovals(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
	for n := range events {
		if d := events[n].Header.Dialogue; d != nil && len(d.Answers) > 0 {
			if refusal, err := checkReview(tx, r, n, &events[n]); refusal != nil || err != nil {
				return refusal, err
			}
		}
	}
	for n := range events {
		if e := &events[n]; startsCall(e) || e.Header.Dialogue != nil || event.ListsMessages(e) {
			return checkAnswersBehind(tx, r, events)
		}
	}
	return nil, nil
}

func startsCall(e *event.Event) bool {
	return e.Header.Type == event.TypeToolCallStart || e.Header.Type == event.TypeToolCallChunk
}

// countCallLists makes the reviews of answers outdated if events list calls.
func countCallLists(tx *transaction, r *stored.Run, events []event.Event) error {
	if tx.level < event.LevelConversations {
		return nil
	}
	for n := range events {
		if !event.ListsMessages(&events[n]) {
			continue
		}
		if head, err := tx.state.FindThread(r.Thread); err != nil || head.Interrupts == 0 {
			return err
		}
		if event.ListsCalls(&events[n]) {
			t, err := writableThread(tx, r.Thread)
			if err != nil {
				return err
			}
			t.CallLists++
			tx.effect(t.CallLists)
		}
	}
	return nil
}

// lacksReview reports whether an event lists calls that no node has compared with the thread's approvals.
func lacksReview(t *stored.ThreadHead, events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		return e.Header.CallsReview != t.CallsReview() && event.ListsCalls(&e)
	})
}

// checkReview refuses answers whose review is outdated, and approvals of a call that an open run has begun to write again.
// It also refuses an approval of an id that has a [state.WaitingApproval].
func checkReview(tx *transaction, r *stored.Run, index int, started *event.Event) (event.Refusal, error) {
	t, err := tx.state.FindThread(r.Thread)
	if err != nil {
		return nil, err
	}
	said, open := started.Header.Dialogue, tx.state.OpenRuns.InThread(r.Thread)
	if said.Review != 0 && said.Review != t.Review(len(open)) {
		return &event.StaleReview{}, nil
	}
	all, err := tx.state.InterruptsOf(&t, r.Thread)
	if err != nil {
		return nil, err
	}
	decisions := event.DecisionsOf(started.Raw)
	for _, answer := range said.Answers {
		i := all[stored.FingerprintOf(answer.InterruptID)]
		if !decisions[i.ID].Permits {
			continue
		}
		if first := state.WaitingApproval(tx.state, r.Thread, i); first != nil {
			const reason = "run %s has an approval for an interrupt with the id %q, and still waits. Decide again after it has ended"
			return &event.InvalidEvent{Index: index, Reason: fmt.Sprintf(reason, first.ID, i.ID)}, nil
		}
		if i.Call == "" {
			continue
		}
		for _, other := range open {
			if !createdBefore(other.SID, r.SID) || other.Queued() || hasApproval(all, other.SID, i.Call) {
				continue
			}
			switch has, err := hasCall(tx, other.SID, i.Call); {
			case err != nil:
				return nil, err
			case has:
				return &event.InterruptNotPending{InterruptID: i.ID, Status: event.InterruptReplaced, ByRunID: other.ID, ToolCallID: i.Call}, nil
			}
		}
	}
	return nil, nil
}

// checkAnswersBehind refuses events that replace a call or an interrupt whose approval is behind an open run.
func checkAnswersBehind(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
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
	approved := approvedBy(all, open[1:])
	if len(approved) == 0 {
		return nil, nil
	}
	for _, id := range stored.SortedKeys(approved) {
		i := approved[id]
		if i.Call != "" && createdBefore(r.SID, i.ApprovedBy) && lacksReview(&t, events) {
			return &event.StaleReview{}, nil
		}
		if r.SID == i.ApprovedBy {
			continue
		}
		mayRepeat := hasApproval(all, r.SID, i.Call)
		for n := range events {
			if mayRepeat && startsCall(&events[n]) {
				continue
			}
			if displaces(r, &events[n], i) {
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

// displaces reports whether an event of r starts the call of an interrupt again, or asks something else with its id. A run that
// has answers to some interrupts may repeat the others.
func displaces(r *stored.Run, e *event.Event, i *stored.Interrupt) bool {
	if startsCall(e) {
		return createdBefore(r.SID, i.ApprovedBy) && slices.Contains(event.SpellingsOfCall(i.Call), e.Header.ID)
	}
	if d := e.Header.Dialogue; d == nil || !slices.Contains(d.Asked, i.ID) {
		return false
	}
	if i.Call == "" {
		return i.Pinned && r.Answers == 0
	}
	return event.AskedCalls(e.Raw)[i.ID] != i.Call
}

func createdBefore(a, b stored.StreamID) bool { return slices.Compare(a[:], b[:]) < 0 }

// hasApproval reports whether a run has an approval of its own for a call. It may then repeat the call.
func hasApproval(all threadInterrupts, run stored.StreamID, call string) bool {
	for _, i := range all { // in any order
		if i.ApprovedBy == run && i.Call == call {
			return true
		}
	}
	return false
}

// hasCall reports whether an open run has started a call with this id, or has given it a result.
func hasCall(tx *transaction, run stored.StreamID, call string) (bool, error) {
	r, err := tx.state.RunOf(run)
	if err != nil {
		return false, err
	}
	used, err := tx.state.UsedIDs(r)
	if err != nil {
		return false, err
	}
	walk := event.NewWalk(r.Progress(), event.Rules{Used: used.Has})
	return slices.ContainsFunc(event.SpellingsOfCall(call), walk.HasCall), nil
}

// carryOver gives an interrupt what must outlast the one that it replaces.
func carryOver(i, replaced *stored.Interrupt) {
	i.ApprovedBy, i.Pinned, i.FormerAsker = replaced.ApprovedBy, replaced.Pinned, replaced.AskedBy
	if createdBefore(replaced.AskedBy, replaced.FormerAsker) {
		i.FormerAsker = replaced.FormerAsker
	}
}
