package rules

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The call of a child can span several runs. Run P calls the child A, which ends with an interrupt. Run B resumes that interrupt.
// P now waits for the result of B, so B gets A's caller. B also joins A's "work", which is a run together with the runs that resume
// or retry it. Both facts are in a run's dispatch, its state in the scheduler.

// continueCall links a run r that resumes an interrupt to the caller and to the work of the interrupted run. If r waited for a
// host, [planRun] has already set the caller. But a host can also write the decision in a run that it has created itself. r
// must come from [writableRun].
func continueCall(tx *transaction, r *stored.Run, interruptedSID stored.StreamID) error {
	interrupted, err := tx.state.RunOf(interruptedSID)
	if err != nil {
		return err
	}
	d := r.Dispatch.OrZero()
	if d.Caller == "" {
		joinCall(&d, interrupted.Dispatch.OrZero())
	}
	if d.Work == "" && tx.level >= command.LevelEndings {
		d.Work = interrupted.Work()
	}
	if d != r.Dispatch.OrZero() {
		r.SetDispatch(d)
		runChanged(tx, r)
	}
	return nil
}

// continueCallAfterReplace lets r continue a call if r raises an interrupt that replaces a pending one of the child. For
// example, a user writes into the child's thread, and the agent replies and raises the interrupt again. replaced can be nil.
func continueCallAfterReplace(tx *transaction, r *stored.Run, replaced *stored.Interrupt) error {
	// Only a pending interrupt in the thread of a call matters.
	if tx.level < command.LevelLifetimes || replaced == nil || replaced.Status != event.InterruptPending || !childrun.IsCallThread(r.Thread) {
		return nil
	}
	interrupted, err := tx.state.RunOf(replaced.RaisedBy) // the run that has raised the replaced interrupt
	if err != nil {
		return err
	}
	isOlderChild := interrupted.Interrupted() && interrupted.Ordinal <= r.Ordinal // Interrupted: it is a child with a pending interrupt
	if !isOlderChild || interrupted.Agent() != r.Agent() {                        // another agent must not decide the call's result
		return nil
	}
	// r ends now with its interrupt. It takes the child's agent, limit, job options and caller, so that the run that resumes r
	// inherits them.
	r.ChangeDispatch(func(d *command.Dispatch) { inheritFrom(d, *interrupted.Dispatch) })
	runChanged(tx, r)
	return continueCall(tx, r, interrupted.SID)
}

// joinCall copies the caller and the other fields of a call from another run's dispatch, where d has none yet.
func joinCall(d *command.Dispatch, from command.Dispatch) {
	d.Caller, d.CallTimeout = cmp.Or(d.Caller, from.Caller), cmp.Or(d.CallTimeout, from.CallTimeout)
	d.DeferOn, d.CallerStatus = cmp.Or(d.DeferOn, from.DeferOn), cmp.Or(d.CallerStatus, from.CallerStatus)
}
