package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// In a call, a run waits for a child run, whose thread identifies the call. Many commands can change that thread. For example, a
// child's interrupt opens again although its caller was cancelled, so that the child must be stopped once more. The rules only note
// such calls, and [reconcileCalls] draws the consequences at the end of the command.

// callChanged notes that a thread has a new child, or that its interrupts have changed.
func callChanged(tx *transaction, thread event.ThreadID) {
	if tx.level < command.LevelEndings || !childrun.IsCallThread(thread) {
		return
	}
	if isNoted := len(tx.calls) > 0 && tx.calls[len(tx.calls)-1] == thread; !isNoted {
		tx.calls = append(tx.calls, thread)
	}
}

// checkAbandonedLater notes that a call can have lost its last open run or pending interrupt.
func checkAbandonedLater(tx *transaction, call event.ThreadID) {
	tx.shrunkCalls = append(tx.shrunkCalls, call)
}

// reconcileCalls handles the calls that a command has noted. That can change further calls, so it repeats until none is left.
func reconcileCalls(tx *transaction) error {
	for len(tx.calls) > 0 {
		call := tx.calls[0]
		tx.calls = tx.calls[1:]
		if err := reconcileCall(tx, call); err != nil {
			return err
		}
		checkAbandonedLater(tx, call)
	}
	shrunk := tx.shrunkCalls
	tx.shrunkCalls = nil
	for _, call := range slices.Compact(shrunk) {
		if err := endAbandoned(tx, call); err != nil {
			return err
		}
	}
	if len(tx.calls)+len(tx.shrunkCalls) > 0 {
		return reconcileCalls(tx)
	}
	return nil
}

// reconcileCall records which children of a call have pending interrupts. Then it stops the live children, which are open or have
// such an interrupt, if their time is over or a run above them has been stopped ([pendingStop]).
func reconcileCall(tx *transaction, call event.ThreadID) error {
	if err := markInterrupted(tx, call); err != nil {
		return err
	}
	return eachLive(tx, liveRuns(tx, call), func(r *stored.Run) error {
		why, err := pendingStop(tx, r)
		if why == event.StopNone || err != nil {
			return err
		}
		return stopRun(tx, r, why, event.DefaultCancelWithinMs)
	})
}

// endAbandoned cancels an open call that has neither an open run nor a pending interrupt, because nothing could end it later.
func endAbandoned(tx *transaction, call event.ThreadID) error {
	if tx.level < command.LevelLifetimes || len(liveRuns(tx, call)) > 0 {
		return nil
	}
	// r is the run that decides the call's result: the child, or the last run that has resumed or retried it.
	r, ended, err := state.FindCall(tx.state, call)
	if ended || err != nil {
		return err
	}
	return stopRun(tx, r, event.StopCaller, event.DefaultCancelWithinMs)
}
