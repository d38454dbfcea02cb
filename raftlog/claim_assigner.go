package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/lease"
)

// assigner serves claims, the requests of hosts for ready runs, while this node is the leader. The lessor, the leader's loop
// for leases, keeps the queue of waiting claims. A [lease.Waiter] is one claim in that queue.
//
// A claim that finds ready runs gets picks: the leader only chooses the runs, and the claim's node proposes the command that
// acquires them. A claim that already waits when a run is created gets an assignment: the leader adds the acquiring command to
// the entry that creates the run (claim_at_run_creation.go). This saves a commit between a request and its agent.
type assigner struct {
	lessor *lessor
	state  interface {
		// Applied is the index of the last applied entry, and KeysChanged that of the last change of an access key. Roster has
		// the cluster's level.
		Applied() uint64
		KeysChanged() uint64
		Roster() *command.Roster
	}

	// The lessor's lock guards these.
	inFlight    map[event.IdempotencyKey]*assignment // assignments whose entries have no outcome yet
	undelivered map[*lease.Waiter]*assignment        // assignments that their claims have not taken yet
	arrivals    arrivals
}

var errOvertaken = errors.New("another call of the claim may have arrived since this one was sent")

// pick responds to a claim during one leader term. With heard, it returns errOvertaken for a call that may be out of order.
func (a *assigner) pick(ctx context.Context, lt *leaderTerm, c command.Claim, wait time.Duration, heard *arrival) (picked Picked, err error) {
	l, began := a.lessor, time.Now()
	changed := l.leadership.changed.C()
	w, err := a.enter(ctx, lt, c, heard)
	if err != nil {
		return picked, err
	}
	err = a.await(ctx, w, changed, wait)
	// The wait is over. Take the claim out of the queue, and collect its picks.
	stillLeads := l.withClaims(lt, func(cs *lease.Claims) {
		picked = Picked{Picks: cs.Leave(w), Expired: w.Expired(), Index: a.state.Applied()}
	})
	// An assignment comes first, because its entry may have given leases to the host already. If that entry has acquired no
	// run, the claim continues below as if it had no assignment.
	if assigned := a.takeAssignment(w); assigned != nil {
		switch {
		case !a.awaitOutcome(ctx, assigned) || assigned.err != nil:
			// Nobody knows yet whether the entry was committed.
			return Picked{}, ErrOutcomeUnknown
		case len(assigned.result.Claimed()) > 0:
			return Picked{Index: assigned.result.Index, Acquired: assigned.result.Claim, Waited: assigned.at.Sub(began)}, nil
		}
	}
	switch {
	case !stillLeads:
		// The leader term is over. The caller asks the next leader.
		return Picked{}, errors.Join(err, errNotReady)
	case len(picked.Picks) > 0:
		// Picks need no confirmation, because Apply checks the command that acquires them.
		return picked, nil
	case err == nil:
		// The claim has got nothing. That is right only if no newer leader has created a run, so a majority must confirm this one.
		// Unlike the quick check for reads, the thorough one also notices a leader whose disk hangs.
		_, err = l.quorumCheck.thorough.await(ctx)
	}
	return picked, err
}

// enter begins a claim. A retry first waits for the assignment of the earlier attempt, because it must get the same runs.
func (a *assigner) enter(ctx context.Context, lt *leaderTerm, c command.Claim, heard *arrival) (w *lease.Waiter, err error) {
	for w == nil {
		var earlier *assignment
		var overtaken bool
		stillLeads := a.lessor.withClaims(lt, func(cs *lease.Claims) {
			overtaken = heard != nil && a.arrivals.overtaken(c.Key, *heard, lt.term)
			earlier = a.inFlight[c.Key]
			if !overtaken && earlier == nil {
				a.arrivals.record(c.Key)
				w = cs.Enter(c)
			}
		})
		switch {
		case !stillLeads:
			return nil, errNotReady
		case overtaken:
			return nil, errOvertaken
		case w == nil && !a.awaitOutcome(ctx, earlier):
			return nil, ErrOutcomeUnknown
		}
	}
	return w, nil
}

// newestArrival returns the number of the last call.
func (a *assigner) newestArrival(lt *leaderTerm) arrival {
	a.lessor.mu.Lock()
	defer a.lessor.mu.Unlock()
	return arrival{Term: lt.term, Number: a.arrivals.newest}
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
		a.arrivals.record(key)
		cs.Withdraw(key)
		noRuns = a.inFlight[key] == nil && !cs.HasRuns(key)
	})
	return noRuns
}
