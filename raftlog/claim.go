package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/lease"
)

// A claim is the request of a host for ready runs. Only the leader knows which runs are ready. This file sends a claim from
// any node to the leader, where the assigner serves it (claim_assigner.go). It has both ends of these calls. It also withdraws
// claims, and reports whether ready runs lack a host.
//
// A claim gets runs in one of two ways:
//
//   - A pick is a run that the leader has chosen for the claim, and reserves for a short time. Nothing is written yet: the
//     caller must acquire the run with a command.
//   - If a run is created while the claim waits, the leader can acquire that run for the claim, in the same log entry.
//
// The lessor is the leader's loop that expires leases, and it also tracks the claims. A lessorClient reaches it from any node.

// Picked is the leader's response to a claim.
type Picked struct {
	Picks []command.Pick
	// Expired lists the picks that would take over an expired lease, whose old host can still be at work.
	Expired []command.Pick
	// Index is a log entry at which all of these runs were ready.
	Index uint64
	// Acquired is set, instead of Picks, if the leader has acquired new runs for the claim. Index is then their entry.
	Acquired *command.ClaimResult
	// Waited is how long the claim had waited at the leader before it got those runs.
	Waited time.Duration
	// Unknown is set between nodes if the leader cannot say whether it has acquired runs.
	Unknown bool
	// Overtaken is set between nodes if the leader has not begun the call. Newest is its last call: see claim_call_order.go.
	Overtaken bool
	Newest    arrival
}

// Claims brings the claims of this node's clients to the leader.
type Claims struct {
	lessorClient *lessorClient
	assigner     *assigner
}

// Claims returns the node's client for claims.
func (n *Node) Claims() Claims { return Claims{n.lessorClient, n.assigner} }

// Pick asks the leader which ready runs a claim gets. It waits for the first one up to wait, also across elections, and
// writes nothing. The leader keeps the runs for a short time: propose an [command.ClaimRuns], or call [Claims.Withdraw].
//
// A response without picks is confirmed by a majority, so the leader has seen every run that was acknowledged before the
// call. Such a response comes early if the claim was retried or withdrawn. The error is ErrUnavailable if there was no leader
// for Config.HoldFor.
func (cs Claims) Pick(ctx context.Context, c command.Claim, wait time.Duration) (Picked, error) {
	// Checked is a log entry at which the host's credential was valid. With 0, the leader acquires no runs for the claim.
	c.Checked = 0
	return cs.request(ctx, c, wait)
}

// Take is [Claims.Pick], but the leader can also acquire runs that are created while the claim waits. It first asks the [Permit]
// in ctx whether the caller may still write. After ErrOutcomeUnknown, a retry of the claim gets the runs if there are any.
func (cs Claims) Take(ctx context.Context, c command.Claim, wait time.Duration) (Picked, error) {
	// Only a claim that waits and has room for runs can get new runs.
	if wait <= 0 || c.Max == 0 {
		return cs.Pick(ctx, c, wait)
	}
	// The index is read before the permit is checked, so the credential was valid at this entry. If an access key changes
	// later, the leader acquires no runs for the claim.
	c.Checked = cs.assigner.state.Applied()
	if err := checkPermit(ctx); err != nil {
		return Picked{}, err
	}
	return cs.request(ctx, c, wait)
}

// request retries a claim until a leader responds. Two times limit this: waitEnd is when the claim stops waiting for runs, and
// giveUp is when the claim has been without a leader for too long.
func (cs Claims) request(ctx context.Context, c command.Claim, wait time.Duration) (Picked, error) {
	l, waitEnd, maybeAcquired := cs.lessorClient, time.Now().Add(wait), false
	for giveUp := time.Now().Add(l.leaderWait); ; {
		changed, began := l.leadership.changed.C(), time.Now()
		picked, err := cs.requestOnce(ctx, changed, c, time.Until(waitEnd))
		if err == nil && picked.Overtaken {
			continue // the leader is there, and has said what the next call must know
		}
		if err == nil {
			return picked, nil
		}
		maybeAcquired = maybeAcquired || errors.Is(err, ErrOutcomeUnknown)
		giveUp = giveUp.Add(time.Since(began)) // the time at a leader does not count as time without one
		// pause waits for a short time, or until the leadership changes.
		switch stopErr := l.leadership.pause(ctx, changed); {
		case stopErr != nil:
			// The node closes, or ctx has ended.
			err = stopErr
		case time.Now().Before(giveUp) && time.Since(waitEnd) <= l.leaderWait:
			// There is time for another attempt: neither the time without a leader nor the time since waitEnd exceeds leaderWait.
			continue
		}
		// The claim has failed. If an attempt had an unknown outcome, the leader may have acquired runs for the claim. The caller
		// must learn that, unless a leader now confirms that the claim has no runs.
		if maybeAcquired && !cs.gotNothing(ctx, c.Key) {
			return Picked{}, fmt.Errorf("%w: claim: %w", ErrOutcomeUnknown, err)
		}
		if errors.Is(err, ErrOutcomeUnknown) {
			err = errNotReady // the claim has certainly got no runs
		}
		return Picked{}, fmt.Errorf("%w: claim: %w", ErrUnavailable, err)
	}
}

// requestOnce is one attempt, at this node if it leads, and otherwise at the leader. It ends when the leader changes.
func (cs Claims) requestOnce(ctx context.Context, changed <-chan struct{}, c command.Claim, wait time.Duration) (picked Picked, err error) {
	l := cs.lessorClient
	if lt := l.leadership.leaderTerm.Load(); lt != nil {
		return cs.assigner.pick(ctx, lt, c, wait, nil)
	}
	leader, ok := l.leadership.remoteLeader()
	if !ok {
		return picked, errNotReady
	}
	args := l.pickArgs(c, wait)
	ctx, cancel := context.WithTimeout(ctx, max(wait, 0)+l.leaderWait)
	// Cancel the call if the leader changes, so that the claim does not keep waiting at the old leader.
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	err = l.requests.Call(ctx, leader, "Pick", args, &picked)
	cancel()
	<-watched
	if err == nil {
		l.heard.Store(new(picked.Newest))
	}
	switch {
	case picked.Unknown:
		return Picked{}, ErrOutcomeUnknown
	case err != nil && args.Checked > 0:
		// The leader was allowed to acquire runs for this claim. So a call that may have arrived has an unknown outcome.
		return picked, forwardError(err)
	}
	return picked, err
}

// Withdraw tells the leader that a claim waits no longer, and takes none of the runs that are still promised to it. If the
// leader does not learn this, those runs only wait a moment longer.
func (cs Claims) Withdraw(ctx context.Context, key event.IdempotencyKey) {
	cs.withdraw(ctx, key)
}

func (cs Claims) withdraw(ctx context.Context, key event.IdempotencyKey) (reply WithdrawReply) {
	l := cs.lessorClient
	if lt := l.leadership.leaderTerm.Load(); lt != nil {
		reply.NoRuns = cs.assigner.withdraw(lt, key)
	} else if leader, ok := l.leadership.remoteLeader(); ok {
		_ = l.requests.Call(ctx, leader, "Withdraw", &key, &reply)
	}
	return reply
}

// withdrawTimeout is how long a claim that has failed tries to learn whether it has got runs.
const withdrawTimeout = time.Second

// gotNothing withdraws a claim, and reports whether it has certainly got no runs.
func (cs Claims) gotNothing(ctx context.Context, key event.IdempotencyKey) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	return cs.withdraw(ctx, key).NoRuns
}

// Unserved reports whether one of these runs is ready, and no host for it is alive. It is false unless this node is the leader.
func (cs Claims) Unserved(runs command.ReadyRuns) (unserved bool) {
	if lt := cs.lessorClient.leadership.leaderTerm.Load(); lt != nil {
		cs.lessorClient.lessor.withClaims(lt, func(claims *lease.Claims) { unserved = claims.Unserved(runs) })
	}
	return unserved
}

// Unclaimed reports in ok whether one of these runs is ready, which means that its hosts have no room for it. newestHost grows
// when a further host begins to take such runs: see [lease.Claims.Unclaimed]. ok is false unless this node is the leader.
func (cs Claims) Unclaimed(runs command.ReadyRuns) (newestHost uint64, ok bool) {
	if lt := cs.lessorClient.leadership.leaderTerm.Load(); lt != nil {
		cs.lessorClient.lessor.withClaims(lt, func(claims *lease.Claims) { newestHost, ok = claims.Unclaimed(runs) })
	}
	return newestHost, ok
}

// PickArgs is a claim, and how long it waits.
type PickArgs struct {
	Claim command.Claim
	Wait  time.Duration
	// Checked replaces that of the claim. The leader reads only this one.
	Checked uint64
	// Heard is the leader's newest call of which the follower knows: see claim_call_order.go.
	Heard arrival
}

func (l *lessorClient) pickArgs(c command.Claim, wait time.Duration) *PickArgs {
	args := &PickArgs{Claim: c, Wait: wait}
	args.Claim.Checked = 0
	// After its wait, a claim asks only for picks. The leader never rejects such a call as overtaken, so the retries end.
	if wait > 0 {
		args.Checked = c.Checked
	}
	if heard := l.heard.Load(); heard != nil {
		args.Heard = *heard
	}
	return args
}

// WithdrawReply is the response to the withdrawal of a claim.
type WithdrawReply struct {
	NoRuns bool // the claim has no runs, and gets none
}

// Pick responds to the claim of a follower. It is a method of the follower's connection, so that the claim ends when that
// connection closes. Otherwise the claim of a dead follower could still get runs.
func (s *connection) Pick(args *PickArgs, reply *Picked) (err error) {
	lt := s.leaderTerm()
	if lt == nil {
		return errNotReady
	}
	ctx, cancel := context.WithTimeout(s.ctx, max(args.Wait, 0)+s.n.cfg.HoldFor)
	defer cancel()
	args.Claim.Checked = args.Checked
	// A call that gets only picks may come late, because its picks soon go to other claims.
	var heard *arrival
	if args.Checked > 0 {
		heard = &args.Heard
	}
	*reply, err = s.n.assigner.pick(ctx, lt, args.Claim, args.Wait, heard)
	reply.Newest = s.n.assigner.newestArrival(lt)
	// net/rpc sends no reply together with an error, and only the text of that error. So fields report these outcomes.
	reply.Unknown, reply.Overtaken = errors.Is(err, ErrOutcomeUnknown), errors.Is(err, errOvertaken)
	if reply.Unknown || reply.Overtaken {
		return nil
	}
	return err
}

// Withdraw ends the claim of a follower.
func (s *service) Withdraw(key *event.IdempotencyKey, reply *WithdrawReply) error {
	if lt := s.leaderTerm(); lt != nil {
		reply.NoRuns = s.n.assigner.withdraw(lt, *key)
	}
	return nil
}

// withClaims calls f, under the lessor's lock, with the leader's record of waiting claims and ready runs. That record is part
// of l.core, the lessor's state in memory, which first gets all changes that were applied. withClaims returns false, and does
// not call f, if the leader term lt is over, or if the lessor has not loaded its leases yet.
func (l *lessor) withClaims(lt *leaderTerm, f func(*lease.Claims)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.servedTerm != lt || l.leadership.leaderTerm.Load() != lt {
		return false
	}
	l.updateCore()
	f(l.core.Claims())
	l.wakeIfNeeded()
	return true
}
