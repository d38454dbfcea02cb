package archive

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// lookEvery is the minimum time between two looks at the state. So the archive's work does not grow with the number of
// appends.
const lookEvery = 100 * time.Millisecond

// await returns nil when holds is true of the state, or the error of ctx. It has no timer while nothing is applied.
func (n *node) await(ctx context.Context, holds func(*fsm.ArchiveState) bool) error {
	for ctx.Err() == nil {
		applied := n.State.Applied()
		if holds(n.State.Archive()) {
			return nil
		}
		sleep.For(ctx, lookEvery)
		if n.State.WaitApplied(ctx, applied+1) != nil {
			<-ctx.Done() // if the state has failed, the node closes
		}
	}
	return ctx.Err()
}

// awaitUntil is like await, but also returns at a deadline, unless that is zero.
func (n *node) awaitUntil(ctx context.Context, deadline time.Time, holds func(*fsm.ArchiveState) bool) {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	_ = n.await(ctx, holds) // the caller looks at the state and the time itself
}

// age returns how long ago a time of the log was.
func (n *node) age(t event.Time) time.Duration { return n.Now().Sub(time.UnixMilli(int64(t))) }

// mostPauses is the longest pause after an error, as a multiple of the first one.
const mostPauses = 8

// backoff gives the pauses between attempts that fail.
type backoff struct{ first, last time.Duration }

// after returns when to try again after an attempt with the result err. It returns zero after a success.
func (b *backoff) after(err error) time.Time {
	if err == nil {
		b.last = 0
		return time.Time{}
	}
	b.last = min(max(2*b.last, b.first), mostPauses*b.first)
	return time.Now().Add(b.last)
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

// turn is a lock. Waiting for it ends with a context, and callers get it in the order of their arrival.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// do calls f with the lock held.
func (t turn) do(ctx context.Context, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
