package leases

import (
	"context"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog"
)

// A standby is a host whose request waits for a run's lease. With a takeover window of 0, the leader would end the run together
// with the lease, before the standby can acquire it. So the standby's node tells the leader that it waits.
//
// The leader keeps that only in memory and for a short time, so the node repeats it. A new leader then learns of the standby,
// too, and a standby that has gone away delays the run's end by at most standbyLasts.
const (
	standbyLasts = 1500 * time.Millisecond
	standbyEvery = 400 * time.Millisecond
)

// standBy announces a standby for the run, until wait is over or stop is called.
func (api *leaseAPI) standBy(ctx context.Context, id event.RunID, wait time.Duration) (stop func()) {
	end := time.Now().Add(wait)
	ctx, cancel := context.WithDeadline(ctx, end)
	var announcing sync.WaitGroup
	announcing.Go(func() {
		for ctx.Err() == nil {
			if api.hasShortWindow(ctx, id) {
				lastsMs := max(1, min(standbyLasts, time.Until(end)).Milliseconds())
				// After an error, such as during an election, the next round tries again.
				_, _ = api.renewals.Renew(ctx, []raftlog.Renewal{{Run: id, StandbyMs: lastsMs}})
			}
			select {
			case <-time.After(standbyEvery):
			case <-ctx.Done():
			}
		}
	})
	return func() {
		cancel()
		announcing.Wait()
	}
}

// hasShortWindow reports whether the run could end before a standby has acquired it. That is so if this node does not know the
// run yet.
func (api *leaseAPI) hasShortWindow(ctx context.Context, id event.RunID) bool {
	run, err := api.runs.RunHead(ctx, id)
	return err != nil || run.TakeoverMs != nil && *run.TakeoverMs < standbyLasts.Milliseconds()
}
