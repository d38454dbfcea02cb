package steps

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

var errAbandoned = errors.New("steps: the function that has begun this wait has returned")

// wait is a step that waits for a time, a message or a child run. The step "parks" the wait: it registers the wait, and blocks.
//
// An [execution] is this host's work on one run. One of its goroutines, the [waiter], ends the parked waits one after another.
// It closes the channel over, and the step then stores its result and calls settle. Only then does the waiter end the next
// wait. So the results are stored in the order in which the waits have ended.
//
// The scope of a wait is the function that has called the step: the agent, or the function of an outer step. A host can release
// a run that only waits, and a host later continues it. "The work has stopped" means that this host can store nothing more in
// the run, for example after a cancel or a takeover.
type wait struct {
	until     event.Time // on the clock of the execution. 0: none
	message   bool       // it waits for a message in the run's inbox
	key       string     // the key of the call whose child it waits for, or empty
	isBackoff bool       // it is the pause between two attempts of a step. It outlasts the function that has called the step

	// The following are set by park.
	ctx       context.Context
	scope     *scope
	needsHost bool          // the run must not be released during this wait
	over      chan struct{} // closed when the step may store its result
	settled   chan struct{} // gets a token when it has done so, or has given up

	// While the wait is parked, the following are protected by the mutex of [openSteps], which tracks the run's unfinished steps.
	call      event.Call // the state of the child
	messageAt event.Time // when this host has learned of a message
}

// overSince returns when the awaited thing has happened, or 0.
func (w *wait) overSince(now time.Time) event.Time {
	switch {
	case w.call.Ended:
		return w.scope.execution.clock.fromLog(w.call.EndedAt)
	case w.until != 0 && int64(w.until) <= now.UnixMilli():
		return w.until
	}
	return w.messageAt
}

// settle tells the waiter that the step has stored its result, or has given up. It never blocks, also for a wait that was
// not parked.
func (w *wait) settle() {
	select {
	case w.settled <- struct{}{}:
	default:
	}
}

// unwanted reports whether the step is about to give up: its context has ended, or the function that has called it has timed
// out or returned.
func (w *wait) unwanted() bool {
	return w.ctx.Err() != nil || w.scope.expired() || w.scope.done && !w.isBackoff
}

// park blocks until the wait is over. After nil, the caller must settle the wait. An error means that ctx has ended, that
// the work has stopped, or that nobody needs the result any more.
func (t stepCall) park(ctx context.Context, w *wait) error {
	x := t.outer.execution
	deadline, _ := ctx.Deadline()
	hostDeadline, _ := x.writer.ctx.Deadline()
	w.ctx, w.scope, w.over, w.settled = ctx, t.outer, make(chan struct{}), make(chan struct{}, 1)
	// The host must keep the run if the wait is inside another step, whose function would have to run again. It must also keep
	// it if the agent has given ctx a deadline of its own, which would begin again on the next host.
	w.needsHost = t.outer.parent != nil || !deadline.Equal(hostDeadline)
	// In a crash test (probe), the host always keeps the run. After a release, the agent would be called again from its start,
	// so its mistakes would show although the test has not crashed it.
	w.needsHost = w.needsHost || x.probe != nil
	// A crash test can kill the host at this point.
	t.reach(probe.Waits)
	x.openSteps.park(w)
	// If an earlier host has begun this wait, the scope's other waits were held back, because this one may have ended first.
	// Now that it is parked, resumed lets them get their results.
	t.resumed()
	x.startWaiter()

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
		_ = x.yielding.reacquire()
	}
	return cmp.Or(t.outer.stopped(), t.outer.abandoned(ctx))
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

// waits are those of one run, in the order in which they have begun.
type waits []*wait

// awaited returns the messages and children that the cluster must watch for, and the earliest time of the waits, or 0.
func (ws waits) awaited() (a client.Awaited, until event.Time) {
	for _, w := range ws {
		a.Message = a.Message || w.message && w.messageAt == 0
		if w.key != "" && !w.call.Ended {
			if a.Calls == nil {
				a.Calls = make([]string, 0, len(ws))
			}
			a.Calls = append(a.Calls, w.key)
		}
		if w.until != 0 && (until == 0 || w.until < until) {
			until = w.until
		}
	}
	return a, until
}

// competitors returns the messages and children that may have come before the timer of w was due, although the host's long
// poll has not reported them yet. These are the ones that the other waits wait for. w must be over. If a message or a child has
// ended w, and not its timer, the result is empty.
func (ws waits) competitors(w *wait) (a client.Awaited) {
	if !w.call.Ended && w.messageAt == 0 {
		a, _ = slices.DeleteFunc(slices.Clone(ws), func(other *wait) bool { return other == w || other.unwanted() }).awaited()
	}
	return a
}

// firstOver returns the wait that has been over for the longest time, or nil. It skips the waits of a scope in which a wait
// of an earlier host is not parked yet (resuming), because that one may have ended first.
func (ws waits) firstOver(now time.Time) (first *wait) {
	for _, w := range ws {
		if at := w.overSince(now); at != 0 && w.scope.resuming == 0 && !w.unwanted() && (first == nil || at < first.overSince(now)) {
			first = w
		}
	}
	return first
}

// recordArrivals gives the waits what the cluster has told. A message counts as having come at messageAt.
func (ws waits) recordArrivals(arrived client.Arrived, messageAt event.Time) {
	ended := map[string]event.Call{}
	for _, c := range arrived.Calls {
		ended[c.Key] = c
	}
	for _, w := range ws {
		if c, ok := ended[w.key]; ok {
			w.call = c
		}
		if w.message && arrived.Message {
			w.messageAt = cmp.Or(w.messageAt, messageAt)
		}
	}
}

// finishInDrain reports whether a host that is shutting down (a drain) should let one of the waits finish, so that the step
// around it can finish, too. That is so inside a step with NoRepeat (scope.once), which could not run again. Inside any other
// step, the wait must be over, or end within keepFor, the longest wait for which a host keeps a run.
func (ws waits) finishInDrain() bool {
	return slices.ContainsFunc(ws, func(w *wait) bool {
		soon := w.scope.execution.clock.after(keepFor)
		return w.scope.once || w.scope.parent != nil && (w.call.Ended || w.messageAt != 0 || w.until != 0 && w.until <= soon)
	})
}

// needHost reports whether one of the waits needs this host.
func (ws waits) needHost() bool {
	return slices.ContainsFunc(ws, func(w *wait) bool { return w.needsHost })
}
