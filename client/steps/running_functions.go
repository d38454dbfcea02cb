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

// Go cannot kill a goroutine, so the function of a step can still run after a cancel or a timeout. The end of a run can start
// other work: a deferred child that cleans up, or the next run under a concurrency limit. That work must not overlap with
// such a function. So this file counts the running functions, and delays the end of the run for them.

// runningFunctions counts the calls of user code that can still have an effect, also those whose step has timed out.
type runningFunctions struct {
	mu      sync.Mutex
	running int
	onIdle  func()
}

// begin counts one more running function, until end is called. Further calls of end do nothing.
func (f *runningFunctions) begin() (end func()) {
	f.change(func() { f.running++ })
	return sync.OnceFunc(func() { f.change(func() { f.running-- }) })
}

// whenIdle calls fn as soon as no function runs, which can be at once. It replaces the fn of an earlier call.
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

// awaitFunctions is called before the host ends a cancelled run. It waits for the running functions if the cluster says that
// other work waits for the end of this run (CancelWaits). The wait is limited: when the cancel's grace period is over, the
// cluster ends the run itself.
func (x *execution) awaitFunctions() {
	x.awaitFunctionsWhile(x.hostCtx, func(run event.Run) bool { return run.CancelWaits })
}

// awaitFunctionsBefore is called before the host ends the run with the terminal status end. If that status starts a
// deferred child (EndWaits), it waits up to 10 s for the functions of steps that have timed out and still run.
func (x *execution) awaitFunctionsBefore(ctx context.Context, end event.Status) {
	ctx, cancel := context.WithTimeout(ctx, event.DefaultCancelWithinMs*time.Millisecond)
	defer cancel()
	x.awaitFunctionsWhile(ctx, func(run event.Run) bool { return run.EndWaits.Has(end) })
}

// awaitFunctionsWhile waits until no function runs. Meanwhile it polls the run, and returns early if waits is false for it.
// It also returns when ctx ends, or when a drain has used up its time.
func (x *execution) awaitFunctionsWhile(ctx context.Context, waits func(event.Run) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x.functions.whenIdle(cancel)
	if ctx.Err() != nil {
		// Usually no function runs, and the run need not be read.
		return
	}
	x.goroutines.Go(func() {
		select {
		case <-x.drainTimedOut:
			cancel()
		case <-ctx.Done():
		}
	})
	for ctx.Err() == nil {
		// An urgent request does not wait in the client's queue of requests.
		run, err := x.handle.Client().Run(urgent.With(ctx), x.handle.Run().RunID, client.View{Linearizable: true})
		// While the cluster cannot be reached, keep waiting, because other work may depend on it.
		if !waits(run) && !isTransient(err) {
			return
		}
		_ = sleep.For(ctx, pollEvery) // the loop checks ctx
	}
}
