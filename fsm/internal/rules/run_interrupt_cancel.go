package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A user can cancel a run together with its interrupts. The effect depends on the run:
//
//   - It has ended with interrupts. These are cancelled, and so are the run's children.
//   - It is open, and has resumed interrupts. Normally these open again if the run does not succeed. Now they stay closed.

// cancelWithInterrupts applies that command. It starts no run, so no agent can mistake the cancel for a decision.
func cancelWithInterrupts(tx *transaction, c *command.CancelWithInterrupts) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	changed, err := closeForGood(tx, r)
	if err != nil {
		return command.Result{}, err
	}
	if r.Ended() && changed {
		return cancelInterruptedRun(tx, r, c.WithinMs)
	}
	// The rest is an ordinary cancel. For an ended run without a pending interrupt, that is a refusal.
	return cancelRun(tx, (*command.CancelRun)(c))
}

// closeForGood cancels the pending interrupts of an ended run. For an open run, it makes the run's decisions final, so that
// their interrupts do not open again. It reports whether it has changed an interrupt.
func closeForGood(tx *transaction, r *stored.Run) (changed bool, err error) {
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
		isRaised, isResumed := i.RaisedBy == r.SID, i.ResumedBy == r.SID // by r
		switch {
		case isRaised && state.StatusAt(&i, tx.clock().TimeOfDay()) == event.InterruptPending:
			i.Status = event.InterruptCancelled
		case isResumed && !r.Ended():
			i.Stays = true
		default:
			continue
		}
		t, err := writableThread(tx, r.Thread)
		if err != nil {
			return false, err
		}
		setInterrupt(tx, t, r.Thread, all, i)
		changed = true
	}
	return changed, nil
}

// cancelInterruptedRun passes the cancel of an ended run on to its caller and its children. StopCaller is the stored reason for
// every such cancel, as opposed to a timeout or an expiry.
func cancelInterruptedRun(tx *transaction, r *stored.Run, withinMs int64) (command.Result, error) {
	// If r is a child, its caller must not wait for a decision that cannot come. closeInterrupts ends that call.
	if isInterruptedChild := r.Interrupted(); isInterruptedChild {
		if err := closeInterrupts(tx, r, event.StopCaller); err != nil {
			return command.Result{}, err
		}
	}
	tx.touchRun(r)
	// The children belong to r's work: the whole chain of runs that resume or retry each other.
	if err := stopCalls(tx, r.Thread, r.Work(), event.StopCaller, withinMs); err != nil {
		return command.Result{}, err
	}
	// Read the run again, because the changes above can have made a new copy of it.
	r, err := tx.state.RunOf(r.SID)
	if err != nil {
		return command.Result{}, err
	}
	return command.Result{Run: r.View()}, nil
}
