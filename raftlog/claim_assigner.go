package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// assigner serves claims while this node is the leader.
//
// A claim that finds ready runs gets picks, and its node proposes the command. A claim that already waits when a run is
// created gets the run in the entry that creates it (claim_assignment.go). This saves a commit between a request and its agent.
type assigner struct {
	lessor *lessor
	state  interface {
		Applied() uint64
		KeysChanged() uint64
		Roster() *event.Roster
	}

	// The lessor's lock guards these.
	inFlight    map[event.IdempotencyKey]*assignment // assignments whose entries have no outcome yet
	undelivered map[*lease.Waiter]*assignment        // assignments that their claims have not taken yet
}

// pick responds to a claim during one leader term.
func (a *assigner) pick(ctx context.Context, lt *leaderTerm, args *PickArgs) (picked Picked, err error) {
	l, began := a.lessor, time.Now()
	changed := l.leadership.changed.C()
	w, err := a.enter(ctx, lt, args.Claim)
	if err != nil {
		return picked, err
	}
	err = a.await(ctx, w, changed, args.Wait)
	serves := l.withClaims(lt, func(cs *lease.Claims) {
		picked = Picked{Picks: cs.Leave(w), Expired: w.Expired(), Index: a.state.Applied()}
	})
	if assigned := a.takeAssignment(w); assigned != nil {
		switch {
		case !a.awaitOutcome(ctx, assigned) || assigned.err != nil:
			return Picked{}, ErrOutcomeUnknown
		case len(assigned.result.Claimed()) > 0:
			return Picked{Index: assigned.result.Index, Acquired: assigned.result.Claim, Waited: assigned.at.Sub(began)}, nil
		}
	}
	switch {
	case !serves:
		return Picked{}, errors.Join(err, errNotReady)
	case len(picked.Picks) > 0:
		return picked, nil
	case err == nil:
		_, err = l.quorumCheck.thorough.await(ctx)
	}
	return picked, err
}

// enter begins a claim. A retry first waits for the assignment of the earlier attempt, because it must get the same runs.
func (a *assigner) enter(ctx context.Context, lt *leaderTerm, c event.Claim) (w *lease.Waiter, err error) {
	for w == nil {
		var earlier *assignment
		serves := a.lessor.withClaims(lt, func(cs *lease.Claims) {
			earlier = a.inFlight[c.Key]
			if earlier == nil {
				w = cs.Enter(c)
			}
		})
		if !serves {
			return nil, errNotReady
		}
		if w == nil && !a.awaitOutcome(ctx, earlier) {
			return nil, ErrOutcomeUnknown
		}
	}
	return w, nil
}

// await returns when a claim waits no longer.
func (a *assigner) await(ctx context.Context, w *lease.Waiter, leaderChanged <-chan struct{}, wait time.Duration) error {
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	select {
	case <-w.Done():
	case <-timeout.C:
	case <-leaderChanged:
		return errNotReady
	case <-a.lessor.leadership.closing:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// withdraw ends a claim. It reports whether the claim has no runs, and will get none.
func (a *assigner) withdraw(lt *leaderTerm, key event.IdempotencyKey) (noRuns bool) {
	a.lessor.withClaims(lt, func(cs *lease.Claims) {
		cs.Withdraw(key)
		noRuns = a.inFlight[key] == nil && !cs.HasRuns(key)
	})
	return noRuns
}
