package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A stop, which is a cancel or a timeout, goes down to the children that are live at that moment: they are open, or have a pending
// interrupt. But a child can become live later, because a run resumes it, or its interrupt opens again. This file then goes up from
// the child, and looks for a stop that it has missed. StopCaller is the reason for a cancel from above. A "work" is a run together
// with the runs that resume or retry it.

// pendingStop returns why a live child must stop: its time is over, or a run above it has been stopped.
func pendingStop(tx *transaction, r *stored.Run) (event.Stop, error) {
	// The child was stopped earlier. It is live only because one of its interrupts has opened again, so the same stop applies.
	if r.Ended() && r.Dispatch.Stop != event.StopNone {
		return r.Dispatch.Stop, nil
	}
	// Go up from caller to caller. A stop does not pass through a deferred child, which starts only after its caller's end.
	for child := r; child.Caller() != "" && !state.IsDeferredChild(child); {
		caller, err := state.FindCaller(tx.state, child)
		if err != nil {
			return event.StopNone, err
		}
		// The caller is deleted, so the way up ends here.
		if caller == nil {
			if why, err := stopOfResumingRun(tx, r); why != event.StopNone || err != nil {
				return why, err
			}
			break
		}
		if why, err := stopOfWork(tx, caller, child); why != event.StopNone || err != nil {
			return why, err
		}
		if !caller.Ended() { // a stop from further above would have reached it
			break
		}
		child = caller
	}
	// No stop comes from above. The child must still stop if its own timeout, or the expiry of an interrupt, is due.
	return overdue(tx, r), nil
}

// stopOfWork returns the stop that a child gets from its caller, or from the runs that have continued the caller. A cancel
// counts for ever. After a timeout, the child can be retried.
func stopOfWork(tx *transaction, caller, child *stored.Run) (_ event.Stop, err error) {
	// FindNext returns the next run of the same thread.
	for r := caller; r != nil && err == nil && r.Work() == caller.Work(); r, _, err = state.FindNext(tx.state, r) {
		stop := r.Dispatch.OrZero().Stop
		if stop == event.StopTimeout {
			if childBeganLater := r.Ended() && child.StartedAt >= r.UpdatedAt; childBeganLater {
				continue
			}
			return event.StopTimeout, nil
		}
		if stop == event.StopCaller || r.CancelRequested || r.Status == event.StatusCancelled {
			return event.StopCaller, nil
		}
		if !r.Ended() || r.Status == event.StatusCompleted {
			return event.StopNone, nil
		}
		// r has failed or was interrupted, so the next run of the work decides.
	}
	return event.StopNone, err
}

// stopOfResumingRun returns the cancel or timeout that has reached the newest run after an interrupted child. For example, a run
// resumes the child's interrupt, and is stopped because the caller is cancelled. The caller is deleted. Then the resuming run
// ends, and the interrupt opens again. Now only the resuming run still records the stop.
func stopOfResumingRun(tx *transaction, interrupted *stored.Run) (why event.Stop, err error) {
	if tx.level < command.LevelJobs || !interrupted.Ended() {
		return event.StopNone, nil
	}
	for r := interrupted; r != nil && err == nil; r, _, err = state.FindNext(tx.state, r) {
		why = r.Dispatch.OrZero().Stop
	}
	if why != event.StopCaller && why != event.StopTimeout {
		why = event.StopNone
	}
	return why, err
}
