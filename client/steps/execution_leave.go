package steps

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/internal/urgent"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// This file decides what becomes of a run when the host's work on it stops before the agent has ended it, for example after a
// cancel, a takeover or a drain. Each function that takes why, the reason for the stop, returns the result of [Config.Run].

// leave ends or releases a run whose work has stopped.
func (x *execution) leave(why error) error {
	ctx := x.writer.cleanupCtx // the client limits the time of each call
	if errors.Is(context.Cause(x.hostCtx), probe.ErrCrash) {
		// A crash test has killed this host, so it must write nothing more.
		return probe.ErrCrash
	}
	if errors.Is(why, event.ErrRunEnded) && x.timedOut(ctx) {
		return fmt.Errorf("%w: %w", client.ErrRunTimeout, why)
	}
	if isLost(why) || errors.Is(why, client.ErrReleased) {
		// This host has no lease any more, so there is nothing to clean up.
		return why
	}
	x.storeRest(ctx)
	if waiting, ok := errors.AsType[*waitingError](why); ok {
		return x.releaseWaiting(ctx, waiting)
	}
	if errors.Is(why, ErrDiverged) {
		return x.leaveDiverged(ctx, why)
	}
	if errors.Is(why, ErrUnordered) {
		// No other host could replay the steps either.
		return x.failStopped(ctx, "steps_unordered", why)
	}
	if errors.Is(why, client.ErrCallInDoubt) {
		// A proxy rejects the request for a child, but an earlier attempt may still create it. Only the end of the run
		// prevents that.
		return x.failStopped(ctx, event.CodeTooLarge, why)
	}
	if errors.Is(why, client.ErrCancelRequested) {
		return leaveCancelled(ctx, x, why)
	}
	return x.release(ctx, why)
}

// leaveCancelled ends a run that was cancelled, or has timed out.
func leaveCancelled(ctx context.Context, x *execution, why error) error {
	// Give a result to the calls of the stopped tools. Then wait for the running step functions, but only if other work waits
	// for the end of this run.
	x.closeToolCalls(ctx)
	x.awaitFunctions()
	// Release the run with a takeover window of 0. The cluster then ends it at once, and gives each open call a result.
	// If the release fails, the cluster does so when the cancel's grace period is over.
	_ = x.handle.Release(ctx, new(int64(0)))
	if x.timedOut(ctx) {
		return client.ErrRunTimeout
	}
	return why
}

// release lets another host continue the run.
func (x *execution) release(ctx context.Context, why error) error {
	h := x.handle
	// claimed is nil if the program has acquired the run itself.
	if x.claimed != nil && !x.stoppedByHost() {
		// An error has stopped the work. After a release, the next claim would get the run at once, and fail in the same way.
		// So let the lease expire instead. That makes a pause, and the cluster ends the run if it happens too often.
		return why
	}
	if x.journal != nil { // otherwise the cluster may be too old for step records
		// This record tells the next host that this one has not died. Without it, the takeover counts against MaxTakeovers.
		_, _ = h.Append(ctx, record{Released: true}.event())
	}
	if err := h.Release(ctx, nil); err != nil {
		return fmt.Errorf("%w, after the work was stopped: %w", err, why)
	}
	return fmt.Errorf("%w: %w", client.ErrReleased, why)
}

// stoppedByHost reports whether the program or a drain has stopped the work, and not an error.
func (x *execution) stoppedByHost() bool { return x.hostCtx.Err() != nil || x.config.draining() }

// timedOut reports whether the cluster has stopped the run because of its timeout. A host sees a timeout as a cancel. It
// is false if the run cannot be read.
func (x *execution) timedOut(ctx context.Context) bool {
	run, err := x.handle.Client().Run(urgent.With(ctx), x.handle.Run().RunID, client.View{Linearizable: true})
	return err == nil && (run.StoppedBy == event.StopTimeout || run.Error != nil && run.Error.Code == event.CodeRunTimeout)
}
