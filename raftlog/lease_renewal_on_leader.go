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

// This file is the leader's side of a renewal. The leader extends the lease in memory, and then lets a majority confirm that it
// still leads. lease_renewal.go is the caller's side.
//
// The lessor is the leader's loop that expires leases. Its core is the [lease.Lessor] that has all leases in memory, for the
// leader term l.servedTerm. A lock is a lease on a name instead of a run, and is renewed in the same way.
//
// A verdict is a command with which the leader ends a lease or a run. While a verdict about a lease has no result yet, a renewal
// of that lease waits, and is then tried again.

// remaining implements [Node.LeaseRemaining], and [Node.LockRemaining] for a lock.
func (l *lessor) remaining(name event.RunID, lock bool) (time.Duration, bool) {
	lt := l.leadership.leaderTerm.Load()
	if lt == nil {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.servedTerm != lt {
		return 0, false
	}
	l.updateCore() // tells the core how much time has passed, and what was applied
	if lock {
		return l.core.RemainingLock(event.LockName(name))
	}
	return l.core.Remaining(name)
}

// renew responds to renewals during one leader term.
func (l *lessor) renew(ctx context.Context, lt *leaderTerm, renewals []Renewal) ([]RenewResult, error) {
	results := make([]RenewResult, len(renewals))
	// todo has the positions of the renewals without a result.
	todo := make([]int, len(renewals))
	for i := range todo {
		todo[i] = i
	}
	for len(todo) > 0 {
		verdictDone := l.verdictDone.C()
		awaitingVerdict, toWrite, err := l.extend(ctx, lt, renewals, results, todo)
		if err != nil {
			return nil, err
		}
		if err := l.write(ctx, renewals, results, toWrite); err != nil {
			return nil, err
		}
		todo = awaitingVerdict
		if len(todo) == 0 {
			break
		}
		select {
		case <-verdictDone:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	// The leases are extended. Now a majority must confirm that no other leader exists, which could expire them.
	if err := awaitNextRound(ctx); err != nil {
		return nil, err
	}
	// The thorough check also waits for Raft's main loop, so a leader whose disk hangs confirms no renewal.
	if _, err := l.quorumCheck.thorough.await(ctx); err != nil {
		return nil, err
	}
	if l.leadership.leaderTerm.Load() != lt {
		return nil, errNotReady
	}
	return results, nil
}

// roundEvery is the time between two rounds that confirm renewals. Otherwise thousands of hosts with one run each
// would keep a majority of the nodes busy.
const roundEvery = 20 * time.Millisecond

// awaitNextRound waits for the next multiple of roundEvery. Then all renewals since the last one ask for one common
// confirmation.
func awaitNextRound(ctx context.Context) error {
	now := time.Now()
	next := time.NewTimer(now.Truncate(roundEvery).Add(roundEvery).Sub(now))
	defer next.Stop()
	select {
	case <-next.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// extend extends the leases of the renewals in todo. It returns the renewals that must wait for a verdict, and those
// that must be written to the log.
func (l *lessor) extend(ctx context.Context, lt *leaderTerm, renewals []Renewal, results []RenewResult, todo []int) (awaitingVerdict, toWrite []int, err error) {
	var unknown []int
	l.mu.Lock()
	if l.servedTerm != lt {
		l.mu.Unlock()
		return nil, nil, errNotReady
	}
	l.updateCore()
	for _, i := range todo {
		r, err := l.extendOne(&renewals[i])
		var refusal event.Refusal
		switch {
		case errors.Is(err, lease.ErrJudged):
			// A verdict about this lease is on its way through the log.
			awaitingVerdict = append(awaitingVerdict, i)
			continue
		case errors.Is(err, event.ErrRunNotFound):
			// The core has no such lease. The state tells why, but it is read only after the lock is released.
			unknown = append(unknown, i)
			continue
		case errors.As(err, &refusal):
			results[i] = RenewResult{Refusal: refusal}
			continue
		}
		results[i] = RenewResult{ExpiresInMs: r.Left.Milliseconds(), CancelRequested: r.CancelRequested}
		// The lease had expired, or is now longer than the log says. A new leader must know that.
		if r.Write {
			toWrite = append(toWrite, i)
		}
	}
	l.mu.Unlock()
	for _, i := range unknown {
		if results[i].Refusal, err = l.unrenewable(ctx, &renewals[i]); err != nil {
			return nil, nil, err
		}
	}
	return awaitingVerdict, toWrite, nil
}

func (l *lessor) extendOne(r *Renewal) (lease.Renewal, error) {
	switch {
	case r.StandbyMs > 0:
		l.core.StandBy(r.Run, r.StandbyMs)
		return lease.Renewal{}, nil
	case r.Lock:
		return l.core.RenewLock(event.LockName(r.Run), r.Epoch, r.LeaseMs)
	}
	return l.core.Renew(r.Run, r.Epoch, r.LeaseMs)
}

// unrenewable returns the refusal for the renewal of a run or lock that the core does not know.
func (l *lessor) unrenewable(ctx context.Context, r *Renewal) (event.Refusal, error) {
	if r.Lock {
		// The lock is free, so the caller's epoch is over.
		return &event.Fenced{Epoch: r.Epoch}, nil
	}
	run, err := l.state.RunHead(ctx, r.Run)
	var refusal event.Refusal
	switch {
	case errors.As(err, &refusal):
		return refusal, nil
	case err != nil:
		return nil, fmt.Errorf("renew run %s: %w", r.Run, err)
	case run.Epoch != r.Epoch || run.TerminalOffset == nil:
		// The run has another epoch than the caller's, or it is still open and has no lease.
		return &event.Fenced{Epoch: r.Epoch, CurrentEpoch: run.Epoch}, nil
	}
	return &event.RunEnded{TerminalOffset: *run.TerminalOffset}, nil
}

// write appends the renewals at these positions to the log, because the next leader must know them. They go directly
// into the queue, past the limit on pending proposals. So an overload ends no run.
func (l *lessor) write(ctx context.Context, renewals []Renewal, results []RenewResult, positions []int) error {
	if len(positions) == 0 {
		return nil
	}
	commands := make([][]byte, len(positions))
	for k, i := range positions {
		r := &renewals[i]
		commands[k] = command.Encode(nil, command.ReviveLease{Run: r.Run, Epoch: r.Epoch, LeaseMs: r.LeaseMs})
	}
	// The argument true is fromPeer. Like the commands of another node, these are then never forwarded to a new leader.
	queued, err := l.queue.add(make([]queuedCommand, 0, len(positions)), true, commands...)
	if err != nil {
		return err
	}
	for k, qc := range queued {
		select {
		case <-qc.group.done:
		case <-ctx.Done():
			return ctx.Err()
		case <-l.abort:
			return ErrClosed
		}
		o := qc.outcome()
		if o.err != nil {
			return o.err
		}
		if o.result.Refusal != nil {
			results[positions[k]] = RenewResult{Refusal: o.result.Refusal}
		}
	}
	return nil
}
