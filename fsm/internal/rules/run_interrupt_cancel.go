package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules that close interrupts for good, after a cancel or an edit. run_thread.go records interrupts and their
// decisions.
//
// Normally an interrupt opens again if the run that resumed it does not succeed. Its field Stays prevents that.
//
// Stored names use older words: a "question" is an interrupt, AskedBy is the run that raised it, and Answered is the run that
// resumed it. A child is a run that another run, its caller, has started. Asks is true for a child with a pending interrupt.

// cancelWithQuestions cancels a run together with its pending interrupts. It starts no run, so no agent can mistake the
// cancel for a decision.
func cancelWithQuestions(tx *transaction, c *event.CancelWithQuestions) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	switch closed, err := closeForGood(tx, r); {
	case err != nil:
		return event.Result{}, err
	// If the run is open, go on as for an ordinary cancel. Do the same if it has ended without a pending interrupt: there is
	// nothing to cancel then, and cancelRun returns the refusal.
	case !r.Ended() || !closed:
		return cancelRun(tx, (*event.CancelRun)(c))
	case r.Asks(): // r is a child, so end its call: the caller must not wait for a decision that cannot come
		// StopCaller is the stored reason for a cancel, as opposed to a timeout or an expiry.
		if err := closeInterrupts(tx, r, event.StopCaller); err != nil {
			return event.Result{}, err
		}
	}
	// The run had ended with interrupts, which are cancelled now. Its children can still be live, so stop them, too. They belong
	// to its work: the whole chain of runs that resume or retry each other.
	tx.touchRun(r)
	if err := stopCalls(tx, r.Thread, r.Work(), event.StopCaller, c.WithinMs); err != nil {
		return event.Result{}, err
	}
	// Read the run again, because the changes above can have made a new copy of it.
	if r, err = tx.state.RunOf(r.SID); err != nil {
		return event.Result{}, err
	}
	return event.Result{Run: r.View()}, nil
}

// closeForGood cancels the pending interrupts of an ended run. For an open run, it makes the run's decisions final, so that
// their interrupts do not open again. It reports whether it has changed an interrupt.
func closeForGood(tx *transaction, r *stored.Run) (closed bool, err error) {
	head, err := tx.state.FindThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := tx.state.InterruptsOf(&head, r.Thread)
	if err != nil {
		return false, err
	}
	for _, id := range stored.SortedKeys(all) {
		i := *all[id]
		switch {
		case i.AskedBy == r.SID && state.StatusAt(&i, tx.clock().TimeOfDay()) == event.InterruptPending:
			i.Status = event.InterruptCancelled
		case i.Answered == r.SID && !r.Ended():
			i.Stays = true
		default:
			continue
		}
		t, err := writableThread(tx, r.Thread)
		if err != nil {
			return false, err
		}
		setInterrupt(tx, t, r.Thread, all, i)
		closed = true
	}
	return closed, nil
}

// replacesInterruptedRun reports whether r is an edit: it has cancelled the interrupt i, and branches off before the interrupted
// run. For example, a user rewrites the message that led to a tool call. Nobody may approve that call any more, so the interrupt
// must not open again. The interrupt of a child run must open again even then, because the caller waits for the child, and the
// child can go on only with a decision.
func replacesInterruptedRun(tx *transaction, r *stored.Run, i *stored.Interrupt) (bool, error) {
	switch {
	// An older cluster does not have this rule. And an edit cancels the interrupt, so any other decision is no edit.
	case tx.level < event.LevelConversations, i.Status != event.InterruptCancelled:
		return false, nil
	// r begins no branch, or is a child.
	case r.Parent == "", r.Dispatch.OrZero().Caller != "":
		return false, nil
	case r.Parent == r.ID: // a run that is its own parent begins a new branch, before all earlier runs
		return true, nil
	}
	parent, refusal, err := existingRun(tx, r.Parent)
	// If the parent is deleted, nobody can tell whether it was older than the interrupted run. Then it is safer to keep the
	// interrupt closed.
	if refusal != nil || err != nil {
		return errors.Is(refusal, event.ErrRunDeleted), err
	}
	return parent.Thread == r.Thread && createdBefore(parent.SID, i.AskedBy), nil
}
