package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How the status of an interrupt changes.
//
//	run A ends with the interrupt "pay"     it is pending. RaisingRun is the id of A, and RaisedBy its internal id (SID)
//	run B begins with a decision on "pay"   it is resolved or cancelled. ResumingRun is the id of B, and ResumedBy its internal id
//	run B fails                             it usually opens again, so that a third run can bring a decision
//
// If A is a child, its caller waits for the result. That wait, the "call", then goes on with B.

// recordInterrupts records the interrupts and decisions in events. The events begin at offset first of the run, and
// checkDecisions has accepted them.
func recordInterrupts(tx *transaction, r *stored.Run, first event.Offset, events []event.Event) error {
	for n := range events {
		if events[n].Header.Dialogue == nil { // the event neither raises nor resumes an interrupt
			continue
		}
		t, err := writableThread(tx, r.Thread)
		if err != nil {
			return err
		}
		all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
		if err != nil {
			return err
		}
		at := first + event.Offset(n)
		if err := recordDecisions(tx, r, &events[n], at, t, all); err != nil {
			return err
		}
		if err := recordRaisedInterrupts(tx, r, &events[n], at, t, all); err != nil {
			return err
		}
	}
	return nil
}

// recordDecisions closes the interrupts that e resumes. e is at offset at of r, and all has the interrupts of its thread t.
func recordDecisions(tx *transaction, r *stored.Run, e *event.Event, at event.Offset, t *stored.ThreadChange, all map[stored.Fingerprint]*stored.Interrupt) error {
	var decisions map[string]interrupts.Decision
	if tx.level >= command.LevelConversations {
		decisions = interrupts.DecisionsOf(e.Raw)
	}
	for _, resume := range e.Header.Dialogue.Decisions {
		i := *all[stored.FingerprintOf(resume.InterruptID)]
		r.Resumes++
		if i.ResumedBy != (stored.StreamID{}) {
			continue // r is a retry that repeats the recorded decision
		}
		i.Status, i.ResumingRun, i.ResumedBy, i.ResumedAt = event.InterruptResolved, r.ID, r.SID, at
		if decision := decisions[i.ID]; decision.Permits { // a tool may run
			i.ApprovedBy = r.SID
			i.Pinned = decision.AskedBy != "" // the approval names its interrupted run, and counts for no other
			t.Approvals++                     // outdates the checks that nodes have made before this approval: see run_approval.go
		}
		if resume.Cancelled {
			i.Status = event.InterruptCancelled
		}
		setInterrupt(tx, t, r.Thread, all, i)
		if err := continueCall(tx, r, i.RaisedBy); err != nil {
			return err
		}
	}
	return nil
}

// recordRaisedInterrupts adds the interrupts that e raises. Each replaces an older one with the same id. The parameters are those
// of recordDecisions.
func recordRaisedInterrupts(tx *transaction, r *stored.Run, e *event.Event, at event.Offset, t *stored.ThreadChange, all map[stored.Fingerprint]*stored.Interrupt) error {
	raised := e.Header.Dialogue.Raised
	var toolCalls map[string]string
	if tx.level >= command.LevelConversations {
		toolCalls = interrupts.CallsOfInterrupts(e.Raw)
	}
	// The terms of an interrupt say until when, by whom and how it can be resumed.
	var terms map[string]interrupts.Terms
	if len(raised) > 0 && tx.level >= command.LevelRetries {
		terms = interrupts.TermsOfInterrupts(e.Raw)
	}
	for index, id := range raised {
		replaced := all[stored.FingerprintOf(id)]
		// If the replaced interrupt was the pending one of a child, the call goes on with r.
		if err := continueCallAfterReplace(tx, r, replaced); err != nil {
			return err
		}
		i := stored.Interrupt{ID: id, Terms: terms[id], Call: toolCalls[id], RaisingRun: r.ID, RaisedBy: r.SID, RaisedAt: at, Index: uint64(index), Status: event.InterruptPending}
		if tx.level < command.LevelLifetimes {
			i.Terms.ExpectsApproval = false // older clusters do not know this term
		}
		if replaced != nil && tx.level >= command.LevelConversations {
			carryOver(&i, replaced) // keeps the approval of the older interrupt
		}
		setInterrupt(tx, t, r.Thread, all, i)
	}
	return nil
}

// reopenInterrupts makes the interrupts that r resumed pending again, if r did not succeed.
func reopenInterrupts(tx *transaction, r *stored.Run) error {
	if !state.ReopensInterrupts(r) {
		return nil
	}
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	resumed := make(map[stored.Fingerprint]*stored.Interrupt)
	for id, i := range all {
		if i.ResumedBy == r.SID {
			resumed[id] = i
		}
	}
	for _, id := range stored.SortedKeys(resumed) {
		i := *resumed[id]
		isEdit, err := replacesInterruptedRun(tx, r, &i)
		if err != nil {
			return err
		}
		// Stays keeps the interrupt closed, and tells later runs that its tool may have run. It can be set already, by a cancel
		// that included the interrupts.
		switch {
		// Children of r start now to undo its effects. Another decision would build on things that are gone.
		case r.Dispatch.OrZero().Cleanups > 0:
			i.Stays = true
		// r has replaced the interrupted run, so the interrupt remains closed. Its tool can have run only after an approval.
		case isEdit:
			i.Stays = i.Stays || i.ApprovedBy != stored.StreamID{}
		case !i.Stays:
			i.Status, i.ResumingRun, i.ResumedBy, i.ResumedAt = event.InterruptPending, "", stored.StreamID{}, 0
		}
		setInterrupt(tx, t, r.Thread, all, i)
	}
	return nil
}
