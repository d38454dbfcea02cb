package rules

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for calls. In a call, one run (the caller) creates a child run and waits for its result. It is not a tool call. A call can
// span several runs: if the child ends with an interrupt, the run that resumes it continues the call.
//
// Each call has its own thread, whose id follows from the caller's thread and from the key of a step. So a run that continues
// a step of an earlier run finds the same child, and the end of a child concerns all open runs of the caller's thread.
//
// This file checks and records a new call, passes it on to the run that continues it, cancels children, and wakes callers.
// A run's dispatch is its state in the scheduler. There, DeferOn is set for a deferred child, which starts only after its
// caller has ended. Asks is true for a child with a pending interrupt. A "work" is a run together with the runs that resume or
// retry it, and is named by the id of its first run.
//
// Some rules depend on tx.level, the feature level of the cluster, because older entries must be applied as they were at first.

// checkCall checks that the caller may create another child. It returns the caller, or nil if the new run is not a child.
func checkCall(tx *transaction, c *event.CreateRun) (*stored.Run, event.Refusal, error) {
	if c.Caller == "" {
		return nil, nil, nil
	}
	caller, refusal, err := heldRun(tx, c.Caller, c.CallerEpoch)
	if refusal == nil && err == nil && tx.state.OpenRuns.CountCalled(c.Caller) >= event.MaxOpenCalls {
		refusal = &event.TooLarge{What: "open calls of one run", Limit: event.MaxOpenCalls}
	}
	if refusal == nil && err == nil {
		refusal = checkDefer(tx, c)
	}
	return caller, refusal, err
}

// recordCall records a new child in its caller. Both runs have been added to the state.
func recordCall(tx *transaction, caller, child *stored.Run) error {
	if child.Dispatch.DeferOn != 0 {
		return nil // the caller does not wait for a deferred child
	}
	caller = writableRun(tx, caller)
	// Claims get the caller only after its newest child: see [stored.Head.ClaimOrder].
	caller.ChangeDispatch(func(d *event.Dispatch) { d.NewestChild = child.SID.Order() })
	runChanged(tx, caller)
	tx.reportLease(caller, false) // tells the lessor, which orders the claims. false: the lease is not renewed
	// Queue the child's thread for reconcileCalls, which runs at the end of the command. If the caller is cancelled, the child must
	// be cancelled, too. From LevelEndings on, reconcileCalls does that, so this function returns.
	if callChanged(tx, child.Thread); !caller.CancelRequested || tx.level >= event.LevelEndings {
		return nil
	}
	// Below LevelEndings, the child of a cancelled caller is cancelled here.
	_, err := requestCancel(tx, child, caller.CancelWithinMs)
	return err
}

// continueCall links a run r that resumes an interrupt to the caller and to the work of the interrupted run. If r waited for a
// host, [planRun] has already set the caller. But a host can also write the decision in a run that it has created itself. r must
// be the active overlay's copy: see [writableRun].
func continueCall(tx *transaction, r *stored.Run, interruptedSID stored.StreamID) error {
	interrupted, err := tx.state.RunOf(interruptedSID)
	if err != nil {
		return err
	}
	d := r.Dispatch.OrZero()
	if d.Caller == "" {
		joinCall(&d, interrupted.Dispatch.OrZero())
	}
	if d.Work == "" && tx.level >= event.LevelEndings {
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
	if tx.level < event.LevelLifetimes || replaced == nil || replaced.Status != event.InterruptPending || !event.IsCallThread(r.Thread) {
		return nil
	}
	interrupted, err := tx.state.RunOf(replaced.AskedBy) // the run that has raised the replaced interrupt
	// The interrupted run must be a child that is older than r. It must also have r's agent, because another agent must not
	// decide the call's result.
	if err != nil || !interrupted.Asks() || interrupted.Agent() != r.Agent() || interrupted.Ordinal > r.Ordinal {
		return err
	}
	// r ends now with its interrupt. It takes the child's agent, limit, job options and caller, so that the run that resumes r
	// inherits them.
	r.ChangeDispatch(func(d *event.Dispatch) { inheritFrom(d, *interrupted.Dispatch) })
	runChanged(tx, r)
	return continueCall(tx, r, interrupted.SID)
}

// endAbandoned cancels an open call that has neither an open run nor a pending interrupt, because nothing could end it later.
func endAbandoned(tx *transaction, call event.ThreadID) error {
	if tx.level < event.LevelLifetimes || len(liveRuns(tx, call)) > 0 {
		return nil
	}
	// r is the run that decides the call's result: the child, or the last run that has resumed or retried it.
	r, ended, err := state.FindCall(tx.state, call)
	if ended || err != nil {
		return err
	}
	return stopRun(tx, r, event.StopCaller, event.DefaultCancelWithinMs)
}

// joinCall copies the caller and the other fields of a call from another run's dispatch, where d has none yet.
func joinCall(d *event.Dispatch, from event.Dispatch) {
	d.Caller, d.CallTimeout = cmp.Or(d.Caller, from.Caller), cmp.Or(d.CallTimeout, from.CallTimeout)
	d.DeferOn, d.CallerStatus = cmp.Or(d.DeferOn, from.DeferOn), cmp.Or(d.CallerStatus, from.CallerStatus)
}

// cancelChildren passes the cancel or the timeout of r on to its descendants.
func cancelChildren(tx *transaction, r *stored.Run, withinMs int64) error {
	switch {
	case tx.level < event.LevelEndings:
		return cancelOpenChildren(tx, r, withinMs)
	case r.Dispatch.Unheard(): // r is queued or has ended before its turn, so it has continued no call
		return nil
	case r.Dispatch.TimedOut():
		return stopCalls(tx, r.Thread, r.Work(), event.StopTimeout, withinMs)
	}
	return stopCalls(tx, r.Thread, r.Work(), event.StopCaller, withinMs)
}

// cancelOpenChildren is the rule of clusters below [event.LevelEndings]. It cancels the open runs that r has called. A retry
// continues the calls of the failed runs before it.
func cancelOpenChildren(tx *transaction, r *stored.Run, withinMs int64) error {
	if id := r.RetryOf(); id != "" {
		failed, gone, err := existingRun(tx, id)
		if gone == nil && err == nil {
			err = cancelOpenChildren(tx, failed, withinMs)
		}
		if err != nil {
			return err
		}
	}
	for _, o := range tx.state.OpenRuns.Called(r.ID) {
		child, err := tx.state.RunOf(o.SID)
		if err == nil && !child.Ended() {
			_, err = requestCancel(tx, child, withinMs)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// wakeCallers is called after the run r has ended or was deleted. If that ends a call, it wakes the runs in the caller's thread that
// wait for calls. No run waits for a deferred child.
func wakeCallers(tx *transaction, r *stored.Run) error {
	// Return at once in two cases: r is a deferred child, or r is neither a child nor in a child's thread. Any run in such a
	// thread can have replaced the child's interrupt, and that can end the call without a run that decides it. Clusters below
	// LevelChanges ignore this, and return for every run that is no child.
	notChild := r.Caller() == ""
	if notChild && (tx.level < event.LevelChanges || !event.IsCallThread(r.Thread)) || r.Dispatch.OrZero().DeferOn != 0 {
		return nil
	}
	// decidingRun is the run that decides the call's result, or nil.
	decidingRun, ended, err := state.FindCall(tx.state, r.Thread)
	// The call may have nothing left that could end it. endAbandoned checks this at the end of the command.
	if !ended {
		tx.shrunkCalls = append(tx.shrunkCalls, r.Thread)
	}
	// If r is no child and another run decides the call, the end of that run wakes the callers.
	if !ended || err != nil || notChild && decidingRun != nil {
		return err
	}
	// The callback returns what an open run still waits for. A run that waits for calls gets the empty Await, which wakes it.
	return wakeInThread(tx, event.CallerThread(r.Thread), func(o *stored.OpenRun) event.Await {
		if o.Await().Calls {
			return event.Await{}
		}
		return o.Await()
	})
}
