package steps

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/sleep"
)

// This file polls the cluster for what the steps of a run wait for: messages, and the ends of children. A "call" is the request
// that has created a child, and the cluster knows it by a key.

// watchFor is how long a node may hold one request for messages and calls. A node that hangs delays them by this time.
const watchFor = 10 * time.Second

// messageKey stands for a message among the keys of calls.
const messageKey = ""

// waitPoller keeps one long poll open for all waits of an execution, which is one host's work on one run. Only the [waiter]
// uses it: the goroutine that ends these waits.
type waitPoller struct {
	x        *execution
	requests sync.WaitGroup

	// The open request.
	keys      []string // what it asks for, in the order of the waits
	cancel    context.CancelFunc
	responded chan struct{} // closed when it has ended

	uncoveredSince time.Time // since when the request does not cover some wait; zero if it covers all
}

// cover makes the long poll cover all awaited messages and children. It returns the time after which it must be called again.
// If nothing is left to do, that is clockCheck, the interval at which the waiter checks the clock anyway.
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
	// Wait for settleFor, a few milliseconds, before a new request. Often the agent soon calls more children, or the host
	// releases the waiting run.
	if p.uncoveredSince.IsZero() {
		p.uncoveredSince = time.Now()
	}
	if left := settleFor - time.Since(p.uncoveredSince); left > 0 {
		return left
	}
	p.replaceRequest(awaited, keys)
	return clockCheck
}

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
		// The response does not say when a message has come. So it counts as having come now, which is clock.after(0).
		x.openSteps.recordArrivals(arrived, x.clock.after(0))
	case ctx.Err() != nil:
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
