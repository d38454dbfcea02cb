package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file has the long poll by which a holder learns that somebody has cancelled one of its runs. The poll belongs to
// the holder's renewer (lease_renewal.go), which has the handles of these runs. Each request lists the cancels that the
// holder knows already, so that the node waits for a new one. renewer.cancelled has these runs.

const (
	// cancelsAfter is the pause before a poll, unless the previous one has brought a new cancel. Because the first poll waits
	// for it too, a very short run costs no request.
	cancelsAfter = 50 * time.Millisecond
	// cancelsWait is how long a node may hold one request. A node that hangs delays the cancels by this time.
	cancelsWait = 10 * time.Second
	// cancelsRejectedFor is the pause after a rejected request, for example by a proxy. The responses to renewals and
	// appends still tell of a cancel.
	cancelsRejectedFor = time.Minute
)

// watchCancels keeps a request open that returns when one of the holder's runs is cancelled. So a host learns of the
// cancel at once, also while it writes nothing.
func (r *renewer) watchCancels() {
	for pause := cancelsAfter; ; {
		// If a node has recently rejected the poll of any holder of this client, wait for the rest of cancelsRejectedFor.
		if rejected := r.registry.cancelsRejected.Load(); rejected != nil {
			pause = max(pause, cancelsRejectedFor-time.Since(*rejected))
		}
		if sleep.For(r.ctx, pause) != nil {
			return
		}
		runs, err := r.registry.leases.cancels(r.ctx, r.holder, r.knownCancels())
		// An outage is retried soon. Any other error counts as a rejection, which pauses the polls of all holders of this client.
		if err != nil && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrOutcomeUnknown) {
			r.registry.leases.log.DebugContext(r.ctx, "the request for cancels was rejected", "holder", r.holder, "error", err)
			r.registry.cancelsRejected.Store(new(time.Now()))
		}
		pause = cancelsAfter
		if hasNew := r.cancel(runs); hasNew {
			pause = 0
		}
	}
}

// cancel records that somebody has requested the end of these runs, and ends the contexts of their handles. It reports
// whether one of the cancels was not known before.
func (r *renewer) cancel(runs []Held) (hasNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The time says when a run was last of interest. knownCancels forgets the run by it.
	for _, run := range runs {
		hasNew = hasNew || r.cancelled[run.RunID].IsZero()
		r.cancelled[run.RunID] = time.Now()
	}
	for h := range r.handles {
		h.cancelIfRequested(!r.cancelled[h.run.RunID].IsZero())
	}
	return hasNew
}

// knownCancels returns the runs whose cancel the cluster need not report again. It forgets a run that has had no handle
// for cancelsWait. It does not forget the run at once, because a run can still be open after its handle was closed.
func (r *renewer) knownCancels() []event.RunID {
	r.mu.Lock()
	defer r.mu.Unlock()
	for h := range r.handles {
		if !r.cancelled[h.run.RunID].IsZero() {
			r.cancelled[h.run.RunID] = time.Now()
		}
	}
	maps.DeleteFunc(r.cancelled, func(_ event.RunID, at time.Time) bool { return time.Since(at) > cancelsWait })
	return slices.Collect(maps.Keys(r.cancelled))
}

// cancels returns the open runs of a holder whose end somebody has requested, except the known ones. It waits for the
// first one.
func (c *leases) cancels(ctx context.Context, holder event.HolderID, known []event.RunID) ([]Held, error) {
	r := waitingCall("/v1/cancels", cancelsWait, func(waitMs int64) any {
		return struct {
			Holder event.HolderID `json:"holder"`
			Known  []event.RunID  `json:"known,omitempty"`
			WaitMs int64          `json:"waitMs"`
		}{holder, known, waitMs}
	})
	r.isLongPoll = true
	a, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	var got struct{ Runs []Held }
	err = decode(a, &got)
	return got.Runs, err
}
