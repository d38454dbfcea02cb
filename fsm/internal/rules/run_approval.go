package rules

import (
	"context"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A person approves the tool call c1, and run B has that approval. The interrupt names the call only by its id. If another run of the
// thread writes a different call c1, B could execute what nobody has seen. Three checks prevent that:
//
//   - The node that proposes the approval compares the call with the runs that have ended: see run_approval_review.go.
//   - Apply checks that no older open run has begun a call c1, because its events become a part of B's history. That is this file.
//   - While B waits behind such a run, Apply checks that run's new events: see [checkApprovalsBehind].
//
// RaisedBy is the run that has raised the interrupt, Call the id of its tool
// call, and ApprovedBy the run with the approval.

// threadInterrupts has the interrupts of a thread by the hash of their ids.
type threadInterrupts = map[stored.Fingerprint]*stored.Interrupt

// checkApprovals refuses events that would let an approval count for another call or interrupt than the person saw. They have
// passed checkDecisions already. Below [command.LevelConversations], it refuses nothing: no event has a review, and no interrupt
// has a call or an approval.
func checkApprovals(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
	for n := range events {
		if d := events[n].Header.Dialogue; d != nil && len(d.Decisions) > 0 { // the event resumes interrupts
			if refusal, err := checkReview(tx, r, n, &events[n]); refusal != nil || err != nil {
				return refusal, err
			}
		}
	}
	// Only an event that writes or lists tool calls, or raises or resumes an interrupt, can affect another run's approval.
	for n := range events {
		if e := &events[n]; writesCall(tx, e) || e.Header.Dialogue != nil || interrupts.ListsMessages(e) {
			return checkApprovalsBehind(tx, r, events)
		}
	}
	return nil, nil
}

// checkReview refuses decisions whose review is outdated, and checks each approval among them. started is the RUN_STARTED with the
// decisions, and index its position in the append.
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
	decisions := interrupts.DecisionsOf(started.Raw)
	for _, resume := range dialogue.Decisions {
		i := all[stored.FingerprintOf(resume.InterruptID)]
		// A cancellation or a plain no lets no tool run.
		if !decisions[i.ID].Permits {
			continue
		}
		if refusal, err := checkApproval(tx, r, index, i, all, open); refusal != nil || err != nil {
			return refusal, err
		}
	}
	return nil, nil
}

// checkApproval checks that r may approve the interrupt i. An earlier approval for the same interrupt id must not wait in the thread's
// queue, and none of the open runs may have begun to write the call again.
func checkApproval(tx *transaction, r *stored.Run, index int, i *stored.Interrupt, all threadInterrupts, open []*stored.OpenRun) (event.Refusal, error) {
	if waiting := state.WaitingApproval(tx.state, r.Thread, i); waiting != nil {
		const reason = "run %s has an approval for an interrupt with the id %q, and still waits. Decide again after it has ended"
		return &event.InvalidEvent{Index: index, Reason: fmt.Sprintf(reason, waiting.ID, i.ID)}, nil
	}
	if refusal, err := checkNewRoots(tx, r, i, open); refusal != nil || err != nil || i.Call == "" {
		return refusal, err
	}
	for _, other := range open {
		// Only older runs are in r's history. A queued run has written no call, and a run with its own approval may write the call.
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
	return nil, nil
}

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
// nothing since the interrupted run began is idle, and does not count from [command.LevelIdleRuns] on. Usually the writer of
// that run has died, and the interrupted run is a second attempt at the same reply.
func blocksApproval(tx *transaction, run stored.StreamID, i *stored.Interrupt) (bool, error) {
	r, err := tx.state.RunOf(run)
	if err != nil {
		return false, err
	}
	if has, err := hasCall(tx, r, i.Call); !has || tx.level < command.LevelIdleRuns {
		return has, err
	}
	return hasWrittenSince(tx, r, i.RaisedBy)
}

// hasCall reports whether an open run has started a call with this id, or has given it a result. A transcript makes a reused id
// unique with a suffix, such as "c1--2", so both spellings count.
func hasCall(tx *transaction, r *stored.Run, call string) (bool, error) {
	used, err := tx.state.UsedIDs(r)
	if err != nil {
		return false, err
	}
	// A walk follows a run's events through the grammar. This one gets no new events: it only tells which calls the run has.
	walk := grammar.NewWalk(r.Progress(), grammar.Rules{Used: used.Has})
	return slices.ContainsFunc(interrupts.SpellingsOfCall(call), walk.HasCall), nil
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

func createdBefore(a, b stored.StreamID) bool { return slices.Compare(a[:], b[:]) < 0 }
