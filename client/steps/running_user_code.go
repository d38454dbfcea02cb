package steps

import (
	"context"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/internal/urgent"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// The function of a step can still run after a cancel or a timeout. Work that starts at the end of the run, such as a
// deferred child, must not overlap with it. This file delays the end of the run for such functions.

// runningFunctions counts the calls of user code that can still have an effect, also those whose step has timed out.
type runningFunctions struct {
	mu      sync.Mutex
	running int
	onIdle  func()
}

// begin counts a call until its result is called for the first time.
func (f *runningFunctions) begin() (end func()) {
	f.change(func() { f.running++ })
	return sync.OnceFunc(func() { f.change(func() { f.running-- }) })
}

// whenIdle calls fn as soon as nothing runs.
func (f *runningFunctions) whenIdle(fn func()) { f.change(func() { f.onIdle = fn }) }

func (f *runningFunctions) change(apply func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	apply()
	if f.running == 0 && f.onIdle != nil {
		f.onIdle()
	}
}

// pollEvery is the time between two reads of a run that waits for its functions.
const pollEvery = 500 * time.Millisecond

// awaitFunctions keeps a cancelled run while its functions run, if its end would let other work begin. The cluster ends the
// run when the time of the cancel is over.
func (x *execution) awaitFunctions() {
	x.awaitFunctionsWhile(x.host, func(run event.Run) bool { return run.CancelWaits })
}

// awaitFunctionsBefore delays an end that starts a deferred child, because the function of a step that has timed out can still run.
func (x *execution) awaitFunctionsBefore(ctx context.Context, end event.Status) {
	ctx, cancel := context.WithTimeout(ctx, event.DefaultCancelWithinMs*time.Millisecond)
	defer cancel()
	x.awaitFunctionsWhile(ctx, func(run event.Run) bool { return run.EndWaits.Has(end) })
}

// awaitFunctionsWhile returns when no function runs, or the run no longer waits. A host that must stop does not wait. One that
// cannot read the run does.
func (x *execution) awaitFunctionsWhile(ctx context.Context, waits func(event.Run) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x.functions.whenIdle(cancel)
	if ctx.Err() != nil {
		return
	}
	x.goroutines.Go(func() {
		select {
		case <-x.overdue:
			cancel()
		case <-ctx.Done():
		}
	})
	for ctx.Err() == nil {
		run, err := x.handle.Client().Run(urgent.With(ctx), x.handle.Run().RunID, client.View{Read: client.Read{Linearizable: true}})
		if !waits(run) && !isTransient(err) {
			return
		}
		_ = sleep.For(ctx, pollEvery) // the loop checks ctx
	}
}
