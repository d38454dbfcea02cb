package rules

import (
	"context"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A run can end with an interrupt that lets a person approve a tool call. A later run resumes the interrupt with the approval, and
// executes the call. But the interrupt names the call only by its id, and another run of the thread could write a different call with
// that id. These rules ensure that an approval covers only the call that the person saw.
//
// A "decision" is what a person sends to resume an interrupt. An approval is one that lets the tool run. There are two checks:
//
//   - Before a node proposes a decision, it compares the call with the runs that have ended, and with the calls in lists of
//     messages, such as snapshots. The command then carries a "review" ([event.Review]): the version of the thread that the node
//     has checked. Apply refuses the command if the thread has changed since.
//   - The approving run can wait behind older open runs, whose events still become a part of its history. So Apply checks the
//     events of these runs, too: see [checkApprovalsBehind].
//
// In stored names, an "answer" is a decision, and AskedBy is the run that raised an interrupt. Call is the id of the interrupt's tool
// call, and ApprovedBy the run with the approval. An event's Dialogue lists the interrupts that it raises (Asked) or resumes (Answers).
// A run's Answers counts the interrupts that it has resumed.
//
// A run can resume some of the open interrupts, and raise the others again with the same ids. It then "repeats" these.
//
// A transcript makes a reused call id unique with a suffix, such as "c1--2". The id's "spellings" are with and without it.

// threadInterrupts has the interrupts of a thread by the hash of their ids.
type threadInterrupts = map[stored.Fingerprint]*stored.Interrupt

// checkApprovals refuses events that would let an approval count for another call or interrupt than the person saw. They have
// passed checkDecisions already. Below [event.LevelConversations], it refuses nothing: no event has a review, and no interrupt
// has a call or an approval.
func checkApprovals(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
	for n := range events {
		if d := events[n].Header.Dialogue; d != nil && len(d.Answers) > 0 {
			if refusal, err := checkReview(tx, r, n, &events[n]); refusal != nil || err != nil {
				return refusal, err
			}
		}
	}
	// Only an event that writes or lists tool calls, or raises or resumes an interrupt, can affect another run's approval.
	for n := range events {
		if e := &events[n]; writesCall(tx, e) || e.Header.Dialogue != nil || event.ListsMessages(e) {
			return checkApprovalsBehind(tx, r, events)
		}
	}
	return nil, nil
}

// writesCall reports whether an event can change a tool call. From [event.LevelIdleRuns] on, an approval counts although an idle
// older run has started the call. That run could still add arguments, so TOOL_CALL_ARGS counts, too. Below that level, such an
// approval is refused, so checking the start of a call is enough.
func writesCall(tx *transaction, e *event.Event) bool {
	t := e.Header.Type
	return t == event.TypeToolCallStart || t == event.TypeToolCallChunk || t == event.TypeToolCallArgs && tx.level >= event.LevelIdleRuns
}

// countCallLists counts the events that have a list of messages with tool calls. The count is part of a review, so such an event makes
// the earlier reviews outdated.
func countCallLists(tx *transaction, r *stored.Run, events []event.Event) error {
	if tx.level < event.LevelConversations {
		return nil
	}
	for n := range events {
		if !event.ListsMessages(&events[n]) {
			continue
		}
		// A thread without interrupts has no reviews, so it needs no count.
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

// lacksReview reports whether an event lists calls that no node has compared with all of the thread's approvals. The node that
// proposes such an event notes in CallsReview how many approvals the thread had. If the number differs now, it has missed one.
func lacksReview(t *stored.ThreadHead, events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		return e.Header.CallsReview != t.CallsReview() && event.ListsCalls(&e)
	})
}

// checkReview refuses decisions whose review is outdated, and approvals of a call that an open run has begun to write again.
// It also refuses an approval if an earlier approval for the same interrupt id still waits in the thread's queue.
// started is the RUN_STARTED with the decisions, and index its position in the append.
func checkReview(tx *transaction, r *stored.Run, index int, started *event.Event) (event.Refusal, error) {
	t, err := tx.state.FindThread(r.Thread)
	if err != nil {
		return nil, err
	}
	dialogue, open := started.Header.Dialogue, tx.state.OpenRuns.InThread(r.Thread)
	// The review is the version of the thread that the proposing node has checked. 0 means that there is none.
	if dialogue.Review != 0 && dialogue.Review != t.Review(len(open)) {
		return &event.StaleReview{}, nil
	}
	all, err := tx.state.InterruptsOf(&t, r.Thread)
	if err != nil {
		return nil, err
	}
	decisions := event.DecisionsOf(started.Raw)
	for _, resume := range dialogue.Answers {
		i := all[stored.FingerprintOf(resume.InterruptID)]
		// A cancellation or a plain no lets no tool run.
		if !decisions[i.ID].Permits {
			continue
		}
		if waiting := state.WaitingApproval(tx.state, r.Thread, i); waiting != nil {
			const reason = "run %s has an approval for an interrupt with the id %q, and still waits. Decide again after it has ended"
			return &event.InvalidEvent{Index: index, Reason: fmt.Sprintf(reason, waiting.ID, i.ID)}, nil
		}
		if i.Call == "" {
			continue
		}
		for _, other := range open {
			// Only older open runs matter, because their events become a part of r's history. A queued run has written no call, and a
			// run with its own approval for this call may write it.
			if !createdBefore(other.SID, r.SID) || other.Queued() || hasApproval(all, other.SID, i.Call) {
				continue
			}
			switch blocks, err := blocksApproval(tx, other.SID, i); {
			case err != nil:
				return nil, err
			case blocks:
				return &event.InterruptNotPending{InterruptID: i.ID, Status: event.InterruptReplaced, ByRunID: other.ID, ToolCallID: i.Call}, nil
			}
		}
	}
	return nil, nil
}

// checkApprovalsBehind refuses events of r that would replace a tool call or an interrupt that another open run has approved. For
// example, run B has the approval for call c1, and waits behind the open run A. Then A must not write another call c1, which B would
// execute. The approvals of the thread's oldest open run are not checked, because no open run comes before it.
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
	approved := approvedBy(all, open[1:])
	if len(approved) == 0 {
		return nil, nil
	}
	for _, id := range stored.SortedKeys(approved) {
		i := approved[id]
		// r comes before the approving run, and lists calls that were not compared with this approval.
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

// displaces reports whether an event of r writes the call of the approved interrupt i again, or raises another interrupt with its id.
func displaces(tx *transaction, r *stored.Run, e *event.Event, i *stored.Interrupt) (bool, error) {
	// A call matters only in a run before the approving one.
	if writesCall(tx, e) {
		return createdBefore(r.SID, i.ApprovedBy) && slices.Contains(event.SpellingsOfCall(i.Call), e.Header.ID), nil
	}
	if d := e.Header.Dialogue; d == nil || !slices.Contains(d.Asked, i.ID) {
		return false, nil
	}
	// r raises an interrupt with i's id. If i has no tool call, this matters only if the approval was given for the interrupt of one
	// named run (Pinned). Even then, it is allowed if r has resumed interrupts, because r may only be repeating this one.
	if i.Call == "" {
		return i.Pinned && r.Answers == 0, nil
	}
	// The same interrupt id for another call.
	if event.AskedCalls(e.Raw)[i.ID] != i.Call {
		return true, nil
	}
	return meansOlderCall(tx, r, i)
}

// meansOlderCall is for a run r that raises an interrupt with the same id and the same call id as the approved interrupt i. It reports
// whether r means a different call. For example, the runs A and B overlap, and each writes its own call c1. B asks first and is
// approved. If the older A now asks, the approving run could execute A's c1. The two mean the same call only if both repeat the
// interrupt of a third run.
func meansOlderCall(tx *transaction, r *stored.Run, i *stored.Interrupt) (bool, error) {
	if tx.level < event.LevelIdleRuns || !createdBefore(r.SID, i.AskedBy) {
		return false, nil
	}
	interrupted, err := tx.state.RunOf(i.AskedBy)
	if err != nil {
		return false, err
	}
	// A run that has resumed nothing repeats no interrupt, so the call is its own, and r means another one.
	if interrupted.Answers == 0 {
		return true, nil
	}
	// Otherwise r means another call if it has written one with this id itself.
	return hasCall(tx, r, i.Call)
}

func createdBefore(a, b stored.StreamID) bool { return slices.Compare(a[:], b[:]) < 0 }

// hasApproval reports whether a run has an approval of its own for a call. It may then write the call again.
func hasApproval(all threadInterrupts, run stored.StreamID, call string) bool {
	for _, i := range all { // in any order
		if i.ApprovedBy == run && i.Call == call {
			return true
		}
	}
	return false
}

// blocksApproval reports whether an open run has started the call of an interrupt, or has given it a result. A run that has written
// nothing since the interrupted run began is idle, and does not count from [event.LevelIdleRuns] on. Usually the writer of
// that run has died, and the interrupted run is a second attempt at the same reply.
func blocksApproval(tx *transaction, run stored.StreamID, i *stored.Interrupt) (bool, error) {
	r, err := tx.state.RunOf(run)
	if err != nil {
		return false, err
	}
	if has, err := hasCall(tx, r, i.Call); !has || tx.level < event.LevelIdleRuns {
		return has, err
	}
	return hasWrittenSince(tx, r, i.AskedBy)
}

// hasCall reports whether an open run has started a call with this id, or has given it a result.
func hasCall(tx *transaction, r *stored.Run, call string) (bool, error) {
	used, err := tx.state.UsedIDs(r)
	if err != nil {
		return false, err
	}
	// A walk follows a run's events through the grammar. This one gets no new events: it only tells which calls the run has.
	walk := event.NewWalk(r.Progress(), event.Rules{Used: used.Has})
	return slices.ContainsFunc(event.SpellingsOfCall(call), walk.HasCall), nil
}

// hasWrittenSince reports whether the open run r has written an event since the other run began. r must have events. It reads r's last
// event, because a lease or a patch also changes the run's UpdatedAt.
func hasWrittenSince(tx *transaction, r *stored.Run, other stored.StreamID) (bool, error) {
	if createdBefore(other, r.SID) {
		return true, nil
	}
	began, err := tx.state.RunOf(other)
	if err != nil {
		return false, err
	}
	read := tx.state.OpenRun(r)
	defer read.Close()
	last, err := read.Record(context.Background(), r.Tail-1)
	return last.Time > began.StartedAt, err
}

// carryOver copies to a new interrupt the approval of the older interrupt with the same id. FormerAsker becomes the newest of the
// runs that have raised this id before. If that is newer than the interrupt's own run, readers know that the current transcript
// can have another call under the call's id.
func carryOver(i, replaced *stored.Interrupt) {
	i.ApprovedBy, i.Pinned, i.FormerAsker = replaced.ApprovedBy, replaced.Pinned, replaced.AskedBy
	if createdBefore(replaced.AskedBy, replaced.FormerAsker) {
		i.FormerAsker = replaced.FormerAsker
	}
}
