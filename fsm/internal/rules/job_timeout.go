package rules

import (
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for timeouts. A run can have two: Timeout counts from when a host first gets the run, and CallTimeout limits how long a
// caller waits for a child run. Each has a duration, Ms, and a deadline, At. At is 0 until Begun starts the time.
//
// A run that times out is cancelled with the reason [event.StopTimeout], so that hosts of every version stop it. Only its end differs
// from a cancel: the cluster always writes the terminal event, and the run fails.

// planTimeouts gives a new run its timeouts. A retry gets those of the failed run, and their time begins again.
func planTimeouts(tx *transaction, d *command.Dispatch, c *command.CreateRun, retried *stored.Run) {
	switch {
	case retried != nil:
		failed := retried.Dispatch.OrZero()
		d.Timeout, d.CallTimeout = command.Timeout{Ms: failed.Timeout.Ms}, failed.CallTimeout.Begun(tx.now)
	case c.Caller == "":
		d.Timeout.Ms = c.TimeoutMs
	// A deferred child starts after its caller has ended, and its time begins only then.
	case c.DeferOn != 0:
		d.CallTimeout.Ms = c.TimeoutMs
	default:
		d.CallTimeout = command.Timeout{Ms: c.TimeoutMs}.Begun(tx.now)
	}
}

// beginTimeout starts the clock of a run's timeout, unless it has started. It is called when a host has got the run, or writes to it.
// r must be the active overlay's copy: see [writableRun].
func beginTimeout(tx *transaction, r *stored.Run) {
	if d := r.Dispatch; d != nil && d.Timeout.Ms > 0 && d.Timeout.At == 0 {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Timeout = d.Timeout.Begun(tx.now) })
		runChanged(tx, r)
	}
}

// timeOut stops a run whose deadline has come.
func timeOut(tx *transaction, c *command.TimeOut) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	// The verdict is outdated if the run is gone, or is no longer overdue.
	if refusal != nil || err != nil || overdue(tx, r) == event.StopNone {
		return refuse(event.ErrStaleVerdict), err
	}
	// An ended run has a deadline only if it is a child that has ended with an interrupt, and waits for a decision. callChanged
	// queues it for [reconcileCalls], which runs at the end of this command. That computes the expiry of the interrupts again,
	// because the clock can have been corrected, and then stops the child.
	if r.Ended() {
		callChanged(tx, r.Thread)
		return command.Result{}, nil
	}
	return command.Result{}, stopRun(tx, r, event.StopTimeout, event.DefaultCancelWithinMs)
}

// overdue returns why the cluster must stop a run by now.
func overdue(tx *transaction, r *stored.Run) event.Stop {
	if at, why := r.Deadline(); at != 0 && at <= tx.now {
		return why
	}
	return event.StopNone
}

// checkLateEnd refuses a host's terminal event for a run that has timed out. Such a host has mistaken the timeout for a cancel, or has
// not noticed it. Either way it has stopped working, so the cluster ends the run as failed now.
func checkLateEnd(tx *transaction, r *stored.Run, walk *grammar.Walk) (event.Refusal, error) {
	// walk has the run's progress after the host's events. It is nil if there are none.
	if !r.Dispatch.TimedOut() || walk == nil || !walk.Ended() {
		return nil, nil
	}
	result, err := endByCluster(tx, r, event.StatusFailed, math.MaxUint64) // no limit for the size of the closing events
	return &event.RunEnded{TerminalOffset: result.Appended.Tail - 1}, err
}

// takeOverCalls prepares the children of a failed run for its new retry. It ends the children that have timed out but are still open,
// so that the retry can continue them. For the other children, it restarts the call's timeout.
func takeOverCalls(tx *transaction, retry *stored.Run) error {
	// A call is the thread of a child. Its live runs are those that are open or wait for a decision. Work is the first run of the
	// retry's chain of resumes and retries, so the calls of other runs in the thread are left alone.
	return eachCall(tx, retry.Thread, retry.Work(), func(_ event.ThreadID, live []stored.StreamID) error {
		return eachLive(tx, live, func(r *stored.Run) (err error) {
			switch {
			case r.Dispatch.TimedOut() && !r.Ended():
				_, err = endByCluster(tx, r, event.StatusFailed, math.MaxUint64)
			case r.Dispatch.CallTimeout.Ms > 0:
				changeChild(tx, r, func(d *command.Dispatch) { d.CallTimeout = d.CallTimeout.Begun(tx.now) })
			}
			return err
		})
	})
}
