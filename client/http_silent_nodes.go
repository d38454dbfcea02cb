package client

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// A node that hangs costs each request a whole attempt timeout. A host that shuts down has no time for that. This file
// probes the current node with cheap requests, and moves the client away from it if they get no response.

const (
	betweenProbes = 250 * time.Millisecond
	// firstProbeTimeout is the time for the response to a probe. It grows with each failure, so that a slow cluster still gets the requests.
	firstProbeTimeout = 500 * time.Millisecond
)

// AvoidSilentNodes moves the client's requests away from a node that does not respond, sooner than Config.AttemptTimeout does.
// It sends several cheap requests a second, and returns when ctx ends. Of concurrent calls, only one sends them. Package steps
// calls it during a drain.
func (c *leases) AvoidSilentNodes(ctx context.Context) {
	// c.probing has room for one element, so a second caller waits here until the first one has returned.
	select {
	case c.probing <- struct{}{}:
		defer func() { <-c.probing }()
	case <-ctx.Done():
		return
	}
	count := int32(1)
	// A single address can be a load balancer. Several probes at once then reach several nodes behind it.
	if len(c.all) == 1 {
		count = 3
	}
	for timeout := firstProbeTimeout; sleep.For(ctx, betweenProbes) == nil; {
		at := c.current.Load() // the index of the server that gets the requests now
		var probes sync.WaitGroup
		var silences atomic.Int32
		for range count {
			probes.Go(func() {
				if _, f := c.try(ctx, at, &call{method: http.MethodGet, path: "/v1/access"}, timeout); f != nil && errors.Is(f.err, errSilent) {
					silences.Add(1)
				}
			})
		}
		probes.Wait()
		switch silences.Load() {
		case 0:
			continue
		case count:
			// No probe has got a response. The cluster may only be slow, so allow much more time.
			timeout *= 2
		default:
			// Some probes have got a response in time, so the timeout is about right.
			timeout += timeout / 4
		}
		// Move on to the next server. Abort the repeatable requests at this one, so that they retry at once.
		c.move(at, c.next(at, 1))
		c.retryable.AbortAt(at)
	}
}
