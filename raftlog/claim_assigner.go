package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// dealer answers claims while this node is the leader.
//
// A claim that finds ready runs gets picks, and its node proposes the command. A claim that already waits when a run is
// created gets the run in the entry that creates it (claim_assignment.go). This saves a commit between a request and its agent.
type dealer struct {
	lessor *lessor
	state  interface {
		Applied() uint64
		KeysChanged() uint64
		Roster() *event.Roster
	}

	// The lessor's lock guards these.
	open    map[event.IdempotencyKey]*deal // their entries have no outcome yet
	unheard map[*lease.Waiter]*deal        // their claims have not learnt of them
}

// pick answers a claim during one tenure.
func (d *dealer) pick(ctx context.Context, ten *tenure, args *PickArgs) (picked Picked, err error) {
	l, began := d.lessor, time.Now()
	changed := l.leadership.changed.C()
	w, err := d.enter(ctx, ten, args.Claim)
	if err != nil {
		return picked, err
	}
	err = d.await(ctx, w, changed, args.Wait)
	serves := l.withClaims(ten, func(cs *lease.Claims) {
		picked = Picked{Picks: cs.Leave(w), Expired: w.Expired(), Index: d.state.Applied()}
	})
	if own := d.dealOf(w); own != nil {
		switch {
		case !d.settles(ctx, own) || own.err != nil:
			return Picked{}, ErrOutcomeUnknown
		case len(own.result.Claimed()) > 0:
			return Picked{Index: own.result.Index, Acquired: own.result.Claim, Waited: own.at.Sub(began)}, nil
		}
	}
	switch {
	case !serves:
		return Picked{}, errors.Join(err, errNotReady)
	case len(picked.Picks) > 0:
		return picked, nil
	case err == nil:
		_, err = l.verified.thorough.await(ctx)
	}
	return picked, err
}

// enter begins a claim. A repetition first waits for the deal of the earlier attempt, because it must get the same runs.
func (d *dealer) enter(ctx context.Context, ten *tenure, c event.Claim) (w *lease.Waiter, err error) {
	for w == nil {
		var earlier *deal
		serves := d.lessor.withClaims(ten, func(cs *lease.Claims) {
			if earlier = d.open[c.Key]; earlier == nil {
				w = cs.Enter(c)
			}
		})
		if !serves {
			return nil, errNotReady
		}
		if w == nil && !d.settles(ctx, earlier) {
			return nil, ErrOutcomeUnknown
		}
	}
	return w, nil
}

// await returns when a claim waits no longer.
func (d *dealer) await(ctx context.Context, w *lease.Waiter, leaderChanged <-chan struct{}, wait time.Duration) error {
	over := time.NewTimer(wait)
	defer over.Stop()
	select {
	case <-w.Done():
	case <-over.C:
	case <-leaderChanged:
		return errNotReady
	case <-d.lessor.leadership.closing:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// withdraw ends a claim. It reports whether the claim has no runs, and gets none.
func (d *dealer) withdraw(ten *tenure, key event.IdempotencyKey) (noRuns bool) {
	d.lessor.withClaims(ten, func(cs *lease.Claims) {
		cs.Withdraw(key)
		noRuns = d.open[key] == nil && !cs.HasRuns(key)
	})
	return noRuns
}
