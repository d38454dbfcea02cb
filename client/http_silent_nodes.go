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

const (
	betweenProbes = 250 * time.Millisecond
	// firstProbe is the time for the response to a probe. It grows with each failure, so that a slow cluster still gets the requests.
	firstProbe = 500 * time.Millisecond
)

// AvoidSilentNodes moves the client's requests away from a node that does not respond, sooner than Config.AttemptTimeout does.
// It sends several cheap requests a second, and returns when ctx ends. Of concurrent calls, only one sends them. Package steps
// calls it during a drain.
func (c *leases) AvoidSilentNodes(ctx context.Context) {
	select {
	case c.probing <- struct{}{}:
		defer func() { <-c.probing }()
	case <-ctx.Done():
		return
	}
	count := int32(1)
	if len(c.all) == 1 { // so that a proxy gives one to each node
		count = 3
	}
	for timeout := firstProbe; sleep.For(ctx, betweenProbes) == nil; {
		at := c.current.Load()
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
			timeout *= 2
		default:
			timeout += timeout / 4
		}
		c.current.CompareAndSwap(at, c.next(at, 1))
		c.retryable.AbortAt(at)
	}
}
