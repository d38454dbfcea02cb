package steps

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

var errAbandoned = errors.New("steps: the function that has begun this wait has returned")

// wait is the blocked part of a step that waits for a time, a message or a child run. The [waitScheduler] ends
// the waits one after another, so that their results are stored in the order in which they have ended. For a sleep:
//
//  1. The step calls park, which registers the wait and blocks.
//  2. When the time has come, the scheduler closes the channel over, and park returns.
//  3. The step stores its result and calls settle. Only then does the scheduler end the next wait.
type wait struct {
	until     event.Time // on the clock of the execution, or noTime
	message   bool       // it waits for a message in the run's inbox
	key       string     // the key of the call whose child it waits for, or empty
	isBackoff bool       // it is the pause between two attempts of a step. It outlasts the function that has called the step

	// The following are set by park.
	ctx       context.Context
	scope     *scope        // the function that has called the step: the agent, or that of an outer step
	needsHost bool          // the host must not release the run during this wait
	over      chan struct{} // closed when the step may store its result
	settled   chan struct{} // gets a token when it has done so, or has given up

	// While the wait is parked, the following are protected by the mutex of [openSteps], which tracks the run's unfinished steps.
	call      event.Call // the state of the child
	messageAt event.Time // when this host has learned of a message
}

// park blocks until the wait is over. After nil, the caller must settle the wait. An error means that ctx has ended, that
// this host's work on the run has stopped, or that nobody needs the result any more.
func (t stepCall) park(ctx context.Context, w *wait) error {
	x := t.outer.execution
	w.ctx, w.scope, w.over, w.settled = ctx, t.outer, make(chan struct{}), make(chan struct{}, 1)
	w.needsHost = t.needsHost(ctx)
	t.reach(probe.Waits) // a crash test can kill the host here
	x.openSteps.park(w)
	t.resumed() // the scope's other waits may have been held back until this one is registered
	x.startWaitScheduler()

	// The wait is given up when the function that has called the step returns. For a pause between attempts, the channel stays
	// nil, so its case never fires.
	var returned <-chan struct{}
	if !w.isBackoff {
		returned = t.outer.returned
	}
	select {
	case <-w.over:
		if ctx.Err() == nil {
			return nil
		}
	case <-ctx.Done():
	case <-returned:
	case <-t.outer.expiry():
	case <-x.writer.ctx.Done():
	}
	// The wait is given up.
	x.openSteps.unpark(w)
	w.settle()
	if ctx.Err() != nil && !t.outer.expired() {
		// The run may have yielded its concurrency slots for the wait. The agent now goes on working, so it needs them back.
		// reacquire fails only if the work has stopped, and t.outer.stopped below returns that error.
		_ = x.slotYielder.reacquire()
	}
	return cmp.Or(t.outer.stopped(), t.outer.abandoned(ctx))
}

// needsHost reports whether the host must keep the run during a wait. Otherwise it can release a run that only waits, and the next
// host calls the agent again from its start.
func (t stepCall) needsHost(ctx context.Context) bool {
	x := t.outer.execution
	deadline, _ := ctx.Deadline()
	hostDeadline, _ := x.writer.ctx.Deadline()
	switch {
	case t.outer.parent != nil: // the wait is inside another step, whose function would have to run again
		return true
	case !deadline.Equal(hostDeadline): // the agent's own deadline would begin again on the next host
		return true
	}
	// In a crash test, a release would show the agent's mistakes although the test has not crashed it.
	return x.probe != nil
}

// abandoned returns an error if nobody needs the result of a wait in this scope.
func (s *scope) abandoned(ctx context.Context) error {
	select {
	case <-s.returned:
		return errAbandoned
	default:
		return context.Cause(ctx)
	}
}

// settle tells the scheduler that the step has stored its result, or has given up. It never blocks, also for a wait that was
// not parked.
func (w *wait) settle() {
	select {
	case w.settled <- struct{}{}:
	default:
	}
}

// overSince returns when the awaited thing has happened, or noTime.
func (w *wait) overSince(now time.Time) event.Time {
	switch {
	case w.call.Ended:
		return w.scope.execution.clock.fromLog(w.call.EndedAt)
	case w.until != noTime && int64(w.until) <= now.UnixMilli():
		return w.until
	}
	return w.messageAt
}

// unwanted reports whether the step is about to give up: its context has ended, or the function that has called it has timed
// out or returned.
func (w *wait) unwanted() bool {
	return w.ctx.Err() != nil || w.scope.expired() || w.scope.done && !w.isBackoff
}
