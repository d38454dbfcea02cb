package client

import (
	"context"
	"fmt"
	"time"
)

// A temporary node is one that was started for tests. A test can move its clock forward, so that it need not wait for a long
// sleep. Such a move is a skip. Hosts follow it with their own clocks.

// Skips is what a temporary node tells a host about the time that tests have skipped.
type Skips struct {
	Round     int64 `json:"round"`     // pass it to the next call of AwaitSkips
	SkippedMs int64 `json:"skippedMs"` // the sum of all skips
}

// SkippedMs returns how far tests had moved the time when the handle got its lease. ok is false unless the node is temporary.
func (h *Handle) SkippedMs() (ms int64, ok bool) {
	if h.skippedMs == nil {
		return 0, false
	}
	return *h.skippedMs, true
}

func (h *Handle) withSkips(skippedMs *int64) *Handle {
	h.skippedMs = skippedMs
	return h
}

// skipsWait is how long a node may hold one request of AwaitSkips.
const skipsWait = 20 * time.Second

// AwaitSkips is a long poll for the next skip. It is for the library of a host, which repeats it while it has runs with
// [Handle.SkippedMs]. round is the Round of the last response, and 0 at first. waiting names the host's runs that only
// wait. The node needs that list, because it holds a skip back while other runs still work.
func (c *leases) AwaitSkips(ctx context.Context, round int64, waiting []Held) (got Skips, err error) {
	a, err := c.do(ctx, waitingCall("/v1/test/clock", skipsWait, func(waitMs int64) any {
		return struct {
			Round   int64  `json:"round"`
			Waiting []Held `json:"waiting,omitempty"`
			WaitMs  int64  `json:"waitMs"`
		}{round, waiting, waitMs}
	}))
	if err == nil {
		err = decode(a, &got)
	}
	if err != nil {
		return Skips{}, fmt.Errorf("wait for a skip: %w", err)
	}
	return got, nil
}
