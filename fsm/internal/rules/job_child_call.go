package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// In a call, one run (the caller) creates a child run and waits for its result. It is not a tool call. This file begins a call, and
// wakes the caller at its end.
//
// Each call has its own thread, whose id follows from the caller's thread and from the key of a step. So a run that continues
// a step of an earlier run finds the same child, and the end of a child concerns all open runs of the caller's thread.

// checkCall checks that the caller may create another child. It returns the caller, or nil if the new run is not a child.
func checkCall(tx *transaction, c *command.CreateRun) (*stored.Run, event.Refusal, error) {
	if c.Caller == "" {
		return nil, nil, nil
	}
	caller, refusal, err := heldRun(tx, c.Caller, c.CallerEpoch)
	if refusal != nil || err != nil {
		return caller, refusal, err
	}
	if tx.state.OpenRuns.CountCalled(c.Caller) >= childrun.MaxOpenCalls {
		return caller, &event.TooLarge{What: "open calls of one run", Limit: childrun.MaxOpenCalls}, nil
	}
	// checkDefer limits the number and the size of the caller's deferred children.
	return caller, checkDefer(tx, c), nil
}

// recordCall records a new child in its caller. Both runs have been added to the state.
func recordCall(tx *transaction, caller, child *stored.Run) error {
	if state.IsDeferredChild(child) {
		return nil
	}
	caller = writableRun(tx, caller)
	// Claims get the caller only after its newest child: see [stored.Head.ClaimOrder].
	caller.ChangeDispatch(func(d *command.Dispatch) { d.NewestChild = child.SID.Order() })
	runChanged(tx, caller)
	tx.reportLease(caller, withoutRenewal) // tells the leader's loop that orders the claims
	// Note the call for [reconcileCalls].
	callChanged(tx, child.Thread)
	// The child of a cancelled caller is cancelled, too. From LevelEndings on, reconcileCalls does that at the end of the command.
	if caller.CancelRequested && tx.level < command.LevelEndings {
		_, err := requestCancel(tx, child, caller.CancelWithinMs)
		return err
	}
	return nil
}

// wakeCallers is called after the run r has ended or was deleted. If that ends a call, it wakes the runs in the caller's thread that
// wait for calls.
func wakeCallers(tx *transaction, r *stored.Run) error {
	if !canEndCall(tx, r) {
		return nil
	}
	// decidingRun gives the call its result: the child, or the last run that has resumed or retried it. It can be nil.
	decidingRun, ended, err := state.FindCall(tx.state, r.Thread)
	if !ended {
		// The call goes on, but can have lost its last open run or pending interrupt. That is checked later.
		checkAbandonedLater(tx, r.Thread)
		return err
	}
	if err != nil {
		return err
	}
	if r.Caller() == "" && decidingRun != nil { // the end of that run wakes the callers, not that of r
		return nil
	}
	return wakeInThread(tx, childrun.CallerThread(r.Thread), func(o *stored.OpenRun) (remainingWait command.Await) {
		if o.Await().Calls {
			return command.Await{}
		}
		return o.Await()
	})
}

// canEndCall reports whether the end of r can end a call for which a run waits.
func canEndCall(tx *transaction, r *stored.Run) bool {
	switch {
	case state.IsDeferredChild(r):
		return false
	case r.Caller() != "":
		return true
	}
	// r is no child. But any run in a child's thread can have replaced the child's interrupt, and that can end the call. Clusters
	// below LevelChanges ignore this.
	return tx.level >= command.LevelChanges && childrun.IsCallThread(r.Thread)
}
