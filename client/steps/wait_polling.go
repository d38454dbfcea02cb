package steps

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/sleep"
)

// This file keeps one long poll open for all that the steps of a run wait for: a message in its inbox, and the ends of its
// children. For example, the open request asks for child A, and the agent calls child B. The request then no longer covers all
// waits, so one for A and B replaces it.

// watchFor is how long a node may hold one request. A node that hangs delays the waits by this time.
const watchFor = 10 * time.Second

// messageKey stands for a message in a list whose other keys name children.
const messageKey = ""

// waitPoller belongs to the [waitScheduler]. No other goroutine calls it.
type waitPoller struct {
	x        *execution
	requests sync.WaitGroup

	// The open request.
	keys      []string // what it asks for, in the order of the waits
	cancel    context.CancelFunc
	responded chan struct{} // closed when it has ended

	uncoveredSince time.Time // since when the request does not cover some wait; zero if it covers all
}

// cover makes the long poll cover all that is awaited. It returns the time after which it must be called again. If nothing is left
// to do, that is clockCheck, the scheduler's regular interval.
func (p *waitPoller) cover(awaited client.Awaited) time.Duration {
	keys := awaited.Calls
	if awaited.Message {
		keys = append(slices.Clip(keys), messageKey)
	}
	// No wait needs the cluster any more, so end the open request.
	if len(keys) == 0 {
		p.cancel()
	}
	if isSubsequence(keys, p.keys) {
		p.uncoveredSince = time.Time{}
		return clockCheck
	}
	// Delay the new request for a few milliseconds. Often the agent soon calls more children, or the host releases the waiting run.
	if p.uncoveredSince.IsZero() {
		p.uncoveredSince = time.Now()
	}
	if left := settleFor - time.Since(p.uncoveredSince); left > 0 {
		return left
	}
	p.replaceRequest(awaited, keys)
	return clockCheck
}

// replaceRequest cancels the open request, and begins one for keys.
func (p *waitPoller) replaceRequest(awaited client.Awaited, keys []string) {
	p.cancel()
	ctx, cancel := context.WithCancel(p.x.writer.ctx)
	responded := make(chan struct{})
	p.keys, p.cancel, p.responded = keys, cancel, responded
	p.uncoveredSince = time.Time{}
	p.requests.Go(func() {
		defer close(responded)
		defer cancel()
		p.poll(ctx, awaited)
	})
}

// forgetRequest must be called after the open request has ended.
func (p *waitPoller) forgetRequest() { p.keys, p.responded = nil, nil }

// poll makes one request, and gives its response to the waits.
func (p *waitPoller) poll(ctx context.Context, awaited client.Awaited) {
	x := p.x
	arrived, err := x.handle.Await(ctx, awaited, watchFor)
	switch {
	case err == nil:
		// The response does not say when a message has come, so it counts as having come now.
		now := x.clock.after(0)
		x.openSteps.recordArrivals(arrived, now)
	case ctx.Err() != nil: // the request was replaced, or is not needed any more
	case isTransient(err):
		_ = sleep.For(ctx, retryPause)
	default:
		x.writer.stop(err)
	}
}

// isSubsequence reports whether all contains each element of some, in the same order.
func isSubsequence(some, all []string) bool {
	for _, element := range all {
		if len(some) > 0 && some[0] == element {
			some = some[1:]
		}
	}
	return len(some) == 0
}
