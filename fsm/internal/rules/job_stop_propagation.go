package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// How a stop, which is a cancel or a timeout, goes down to the descendants of a run. For example, A calls the child B, which calls C
// and then ends with an interrupt. A cancel of A cancels B's interrupt, and asks the host of C to end that run within withinMs.
//
// why is the reason that a stopped run stores: a run above it was cancelled (StopCaller), a timeout (StopTimeout), or its interrupt
// has expired (StopExpiry). A "work" is a run together with the runs that resume or retry it. They share their children.

// cancelChildren passes the cancel or the timeout of r on to its descendants.
func cancelChildren(tx *transaction, r *stored.Run, withinMs int64) error {
	switch {
	case tx.level < command.LevelEndings:
		return cancelOpenChildren(tx, r, withinMs)
	case r.Dispatch.QueuedOrSkipped(): // r has continued no call
		return nil
	case r.Dispatch.TimedOut():
		return stopCalls(tx, r.Thread, r.Work(), event.StopTimeout, withinMs)
	}
	return stopCalls(tx, r.Thread, r.Work(), event.StopCaller, withinMs)
}

// stopCalls stops the children that a work has called from a thread, and all runs below them. With an empty work, it stops the
// children of all runs of the thread. It leaves out deferred children, which start after their caller's end, and their descendants.
func stopCalls(tx *transaction, thread event.ThreadID, work event.RunID, why event.Stop, withinMs int64) error {
	// A call is identified by the thread of its child. Its live runs are open, or have a pending interrupt.
	return eachCall(tx, thread, work, func(call event.ThreadID, live []stored.StreamID) error {
		if err := eachLive(tx, live, func(r *stored.Run) error { return stopRun(tx, r, why, withinMs) }); err != nil {
			return err
		}
		// A call belongs to the stopped work as a whole, so all calls from its thread are stopped, whatever their work is.
		return stopCalls(tx, call, anyWork, why, withinMs)
	})
}

// stopRun stops an open run, or closes the interrupts of an ended child. In both cases it also stops the run's descendants. The
// exception is an ended child whose interrupt has expired (StopExpiry): its descendants go on.
func stopRun(tx *transaction, r *stored.Run, why event.Stop, withinMs int64) error {
	if !r.Ended() {
		_, err := requestStop(tx, r, why, withinMs)
		return err
	}
	if err := closeInterrupts(tx, r, why); err != nil || why == event.StopExpiry {
		return err
	}
	return stopCalls(tx, r.Thread, r.Work(), why, withinMs)
}

// cancelOpenChildren is the rule of clusters below [command.LevelEndings]. It cancels the open runs that r has called. A retry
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
