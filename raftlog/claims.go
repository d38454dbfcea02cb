package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// Picked is the leader's answer to a claim.
type Picked struct {
	Picks []event.Pick
	// Index is a log entry at which all of these runs were ready.
	Index uint64
}

// Claims brings the claims of this node's clients to the leader.
type Claims struct{ leases *leases }

// Claims returns the node's way to the claims on the leader.
func (n *Node) Claims() Claims { return Claims{n.leases} }

// Pick asks the leader which ready runs a claim gets. It waits for the first one up to wait, also across elections, and
// writes nothing. The leader keeps the runs for a short time: propose an [event.ClaimRuns], or call [Claims.Withdraw].
//
// An answer without picks is confirmed by a majority, so it has seen every run that was acknowledged before the call. It
// comes early if the claim was repeated or withdrawn. The error is ErrUnavailable if there was no leader for
// Config.HoldFor.
func (cs Claims) Pick(ctx context.Context, c event.Claim, wait time.Duration) (Picked, error) {
	l, end := cs.leases, time.Now().Add(wait)
	for giveUp := time.Now().Add(l.holdFor); ; {
		changed, began := l.leadership.changed.C(), time.Now()
		picked, err := l.pickOnce(ctx, changed, &PickArgs{c, time.Until(end)})
		if err == nil {
			return picked, nil
		}
		giveUp = giveUp.Add(time.Since(began)) // it has waited at a leader
		switch over := l.leadership.pause(ctx, changed); {
		case over != nil:
			return Picked{}, fmt.Errorf("%w: %w", ErrUnavailable, over)
		case time.Now().After(giveUp), time.Since(end) > l.holdFor:
			return Picked{}, fmt.Errorf("%w: claim: %w", ErrUnavailable, err)
		}
	}
}

// pickOnce is one attempt. It ends when the leader changes.
func (l *leases) pickOnce(ctx context.Context, changed <-chan struct{}, args *PickArgs) (picked Picked, err error) {
	if ten := l.leadership.tenure.Load(); ten != nil {
		return l.lessor.pick(ctx, ten, args)
	}
	leader, ok := l.leadership.other()
	if !ok {
		return picked, errNotReady
	}
	ctx, cancel := context.WithTimeout(ctx, max(args.Wait, 0)+l.holdFor)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	err = l.questions.Call(ctx, leader, "Pick", args, &picked)
	cancel()
	<-watched
	return picked, err
}

// Withdraw tells the leader that a claim waits no longer, and takes none of the runs that are still kept for it. If the
// leader does not learn this, those runs only wait a moment longer.
func (cs Claims) Withdraw(ctx context.Context, key event.IdempotencyKey) {
	l := cs.leases
	if ten := l.leadership.tenure.Load(); ten != nil {
		l.lessor.withdraw(ten, key)
	} else if leader, ok := l.leadership.other(); ok {
		_ = l.questions.Call(ctx, leader, "Withdraw", &key, &Empty{})
	}
}

// Unserved reports whether one of these runs is ready, and no host for it is alive. It is false unless this node is the leader.
func (cs Claims) Unserved(runs event.ReadyRuns) (unserved bool) {
	if ten := cs.leases.leadership.tenure.Load(); ten != nil {
		cs.leases.lessor.withClaims(ten, func(cs *lease.Claims) { unserved = cs.Unserved(runs) })
	}
	return unserved
}

// PickArgs is a claim, and how long it waits.
type PickArgs struct {
	Claim event.Claim
	Wait  time.Duration
}

// Pick answers the claim of a follower.
func (s *service) Pick(args *PickArgs, reply *Picked) (err error) {
	ten := s.tenure()
	if ten == nil {
		return errNotReady
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(args.Wait, 0)+s.n.cfg.HoldFor)
	defer cancel()
	*reply, err = s.n.lessor.pick(ctx, ten, args)
	return err
}

// Withdraw ends the claim of a follower.
func (s *service) Withdraw(key *event.IdempotencyKey, _ *Empty) error {
	if ten := s.tenure(); ten != nil {
		s.n.lessor.withdraw(ten, *key)
	}
	return nil
}

// pick answers a claim during one tenure.
func (l *lessor) pick(ctx context.Context, ten *tenure, args *PickArgs) (picked Picked, err error) {
	var w *lease.Waiter
	changed := l.leadership.changed.C()
	if !l.withClaims(ten, func(cs *lease.Claims) { w = cs.Enter(args.Claim) }) {
		return picked, errNotReady
	}
	over := time.NewTimer(args.Wait)
	defer over.Stop()
	select {
	case <-w.Done():
	case <-over.C:
	case <-changed:
		err = errNotReady
	case <-l.leadership.closing:
		err = ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !l.withClaims(ten, func(cs *lease.Claims) { picked = Picked{cs.Leave(w), l.state.Applied()} }) {
		return Picked{}, errors.Join(err, errNotReady)
	}
	if len(picked.Picks) > 0 {
		return picked, nil
	}
	if err == nil {
		_, err = l.verified.await(ctx)
	}
	return picked, err
}

func (l *lessor) withdraw(ten *tenure, key event.IdempotencyKey) {
	l.withClaims(ten, func(cs *lease.Claims) { cs.Withdraw(key) })
}

// withClaims calls f with the claims after the judge has learnt all that was applied. It reports false, and does not call f,
// if the judge does not serve that tenure.
func (l *lessor) withClaims(ten *tenure, f func(*lease.Claims)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ten != ten || l.leadership.tenure.Load() != ten {
		return false
	}
	l.take()
	f(l.judge.Claims())
	l.stopResting()
	return true
}
