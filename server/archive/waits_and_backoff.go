package archive

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server/archive/bucket"
)

// This file has the ways in which the archive's goroutines wait: for a condition on the state, for the end of a backoff, and for
// a lock.

// checkEvery is the minimum time between two checks of the state. So the archive's work does not grow with the number of
// appends.
const checkEvery = 100 * time.Millisecond

// await returns nil when the condition is true of the state, or the error of ctx. It has no timer while nothing is applied.
func (n *node) await(ctx context.Context, condition func(*fsm.ArchiveState) bool) error {
	for ctx.Err() == nil {
		applied := n.State.Applied()
		if condition(n.State.Archive()) {
			return nil
		}
		sleep.For(ctx, checkEvery)
		if n.State.WaitApplied(ctx, applied+1) != nil {
			<-ctx.Done() // if the state has failed, the node closes
		}
	}
	return ctx.Err()
}

// awaitUntil is like await, but also returns at a deadline, unless that is zero.
func (n *node) awaitUntil(ctx context.Context, deadline time.Time, condition func(*fsm.ArchiveState) bool) {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	_ = n.await(ctx, condition) // the caller checks the state and the time itself
}

// age returns how long ago a time of the log was.
func (n *node) age(t event.Time) time.Duration { return n.Now().Sub(time.UnixMilli(int64(t))) }

// The longest pauses after a failure, as multiples of Config.ShipEvery, which is 1 s by default. An operator ends each pause
// early by sending the archive's setting again, with `runlog cluster archive`.
const (
	maxCheckPause       = 60   // reading the owner object, which says which cluster may write to the folder
	maxPackPause        = 300  // writing or reading a pack, which is an object with the events of ended runs
	maxMaintenancePause = 1800 // work that lists the cluster's folder in the bucket, or reads the bucket's settings
)

// backoff returns the pauses for work that fails. maxMultiple is one of the constants above, and so a plain number.
func (n *node) backoff(maxMultiple time.Duration) *bucket.Backoff {
	return &bucket.Backoff{First: n.ShipEvery, Most: maxMultiple * n.ShipEvery}
}

// pauseUntil waits until a time, or until an operator sends the archive's setting. SetAt is the log index of the last such command.
func (n *node) pauseUntil(ctx context.Context, t time.Time) {
	setAt := n.State.Archive().SetAt
	n.awaitUntil(ctx, t, func(s *fsm.ArchiveState) bool { return s.SetAt != setAt })
}

// pause waits until a time, or for a signal.
func pause(ctx context.Context, until time.Time, end chan struct{}) {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-end:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// earliest returns the earlier of two deadlines. Zero means none.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// reached reports whether a deadline is set and has passed.
func reached(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// contextLock is a mutex whose waiters give up when their context ends. They get it in the order of their arrival.
type contextLock chan struct{}

func newContextLock() contextLock { return make(contextLock, 1) }

// do calls f with the lock held.
func (t contextLock) do(ctx context.Context, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
