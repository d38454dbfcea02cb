package raftlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/lease"
	"github.com/runlog/runlog/raftlog/peer"
)

// This file is the caller's side of leases: any node sends renewals and queries to the lessor, the leader's loop that keeps all
// leases in memory. It also has the RPC methods that receive these calls. lease_renewal_on_leader.go extends the leases.

// Renewal asks for a lease to last LeaseMs from now.
type Renewal struct {
	// Run is the run, or the name of the lock if Lock is set.
	Run   event.RunID
	Lock  bool
	Epoch event.Epoch
	// LeaseMs is the lease time. 0: unchanged.
	LeaseMs int64
	// StandbyMs is set by a host that waits for the run's lease, and says for how long. That renews no lease, and needs no
	// epoch. See [lease.Lessor.StandBy].
	StandbyMs int64
}

// RenewResult is the result of a [Renewal].
type RenewResult struct {
	// Refusal is [event.Fenced], [event.RunEnded], [event.RunNotFound] or [event.RunDeleted]. If it is nil, the lease
	// lasts ExpiresInMs, counted from a moment between request and response.
	Refusal         event.Refusal
	ExpiresInMs     int64
	CancelRequested bool
}

// Renew renews leases on the leader. The results have the order of renewals. It writes to the log only for leases
// that had expired or get a longer time than before, and it does not wait for appends. It returns only after a
// majority has confirmed the leader, in a round that began after the leases were extended. So a leader that was
// replaced never confirms a renewal.
//
// During an election it waits, up to Config.HoldFor or until ctx ends, and then returns ErrUnavailable. Then the
// leases may or may not have been renewed, and the call can be repeated without harm.
func (n *Node) Renew(ctx context.Context, renewals []Renewal) ([]RenewResult, error) {
	return n.lessorClient.renew(ctx, renewals)
}

// LeaseRemaining returns how long the run's lease lasts from now, if this node is the leader and the run has a live
// lease. It asks no other node. So the result is out of date if this node was just replaced as leader.
func (n *Node) LeaseRemaining(run event.RunID) (time.Duration, bool) {
	return n.lessor.remaining(run, false)
}

// LockRemaining does the same for a lock.
func (n *Node) LockRemaining(name event.LockName) (time.Duration, bool) {
	return n.lessor.remaining(event.RunID(name), true)
}

// lessorClient asks the lessor of the leader, which can be another node.
type lessorClient struct {
	leadership *leadership
	lessor     *lessor // of this node
	requests   *peer.Client
	leaderWait time.Duration
	heard      atomic.Pointer[arrival] // from the last reply to a claim
}

// renew implements [Node.Renew].
func (l *lessorClient) renew(ctx context.Context, renewals []Renewal) ([]RenewResult, error) {
	// A node that takes no writes, because it has found a second cluster, renews no leases either.
	if err := l.lessor.splitBrain.err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, l.leaderWait)
	defer cancel()
	for {
		changed := l.leadership.changed.C()
		results, err := l.renewOnce(ctx, renewals)
		if err == nil {
			return results, nil
		}
		// Wait a moment, or until the leader changes. pause returns nil if there is time for another attempt.
		switch end := l.leadership.pause(ctx, changed); {
		case errors.Is(end, ErrClosed):
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, ErrClosed)
		case end != nil:
			return nil, fmt.Errorf("%w: renew: %w", ErrUnavailable, err)
		}
	}
}

// renewOnce is one attempt.
func (l *lessorClient) renewOnce(ctx context.Context, renewals []Renewal) ([]RenewResult, error) {
	// leaderTerm is set only while this node is the leader. Its own lessor then has the leases.
	if lt := l.leadership.leaderTerm.Load(); lt != nil {
		return l.lessor.renew(ctx, lt, renewals)
	}
	leader, ok := l.leadership.remoteLeader()
	if !ok {
		return nil, errNotReady
	}
	var reply RenewReply
	if err := l.requests.Ask(ctx, leader, "Renew", &RenewArgs{renewals}, &reply); err != nil {
		return nil, err
	}
	if len(reply.Answers) != len(renewals) {
		return nil, errNotReady
	}
	results := make([]RenewResult, len(renewals))
	for i, a := range reply.Answers {
		results[i] = RenewResult{ExpiresInMs: a.ExpiresInMs, CancelRequested: a.CancelRequested}
		if a.Code != "" {
			var err error
			if results[i].Refusal, err = event.DecodeRefusal(a.Code, a.Fields); err != nil {
				return nil, err
			}
		}
	}
	return results, nil
}

// RenewArgs contains renewals for the leader.
type RenewArgs struct{ Renewals []Renewal }

// RenewReply contains a result for each of them.
type RenewReply struct{ Answers []RenewAnswer }

// RenewAnswer is a [RenewResult] as nodes send it: a refusal is a code and JSON.
type RenewAnswer struct {
	ExpiresInMs     int64
	CancelRequested bool
	Code            string
	Fields          []byte
}

// Renew responds to the renewals of a follower. It does not wait for a leader: the follower does.
func (s *service) Renew(args *RenewArgs, reply *RenewReply) error {
	lt := s.leaderTerm()
	if lt == nil {
		return errNotReady
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.n.cfg.HoldFor)
	defer cancel()
	results, err := s.n.lessor.renew(ctx, lt, args.Renewals)
	if err != nil {
		return err
	}
	reply.Answers = make([]RenewAnswer, len(results))
	for i, r := range results {
		a := RenewAnswer{ExpiresInMs: r.ExpiresInMs, CancelRequested: r.CancelRequested}
		if r.Refusal != nil {
			a.Code = r.Refusal.Code()
			if a.Fields, err = json.Marshal(r.Refusal); err != nil {
				return fmt.Errorf("encode refusal %s: %w", a.Code, err)
			}
		}
		reply.Answers[i] = a
	}
	return nil
}

// Expiring returns the epochs of the runs whose live leases end within the given time. Only the leader knows them, so
// a follower asks it. ErrUnavailable: there is no leader, or it does not know the leases yet.
//
// The leader does not confirm that it is still the leader. So the result can be out of date after a change of leader.
func (n *Node) Expiring(ctx context.Context, within time.Duration) (map[event.RunID]event.Epoch, error) {
	soon, err := n.lessorClient.expiring(ctx, within)
	if err != nil {
		return nil, fmt.Errorf("%w: expiring leases: %w", ErrUnavailable, err)
	}
	runs := make(map[event.RunID]event.Epoch, len(soon))
	for _, e := range soon {
		runs[e.Run] = e.Epoch
	}
	return runs, nil
}

func (l *lessorClient) expiring(ctx context.Context, within time.Duration) ([]lease.Expiring, error) {
	if lt := l.leadership.leaderTerm.Load(); lt != nil {
		return l.lessor.expiring(lt, within)
	}
	leader, ok := l.leadership.remoteLeader()
	if !ok {
		return nil, errNotReady
	}
	var reply ExpiringReply
	err := l.requests.Ask(ctx, leader, "Expiring", &ExpiringArgs{within}, &reply)
	return reply.Runs, err
}

// expiring is the leader's side of [Node.Expiring]. It fails until the lessor has loaded the leases for the leader term lt.
func (l *lessor) expiring(lt *leaderTerm, within time.Duration) ([]lease.Expiring, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.servedTerm != lt {
		return nil, errNotReady
	}
	l.updateCore() // core has the table of leases. Bring its clock and its leases up to date
	return l.core.Expiring(within), nil
}

// ExpiringArgs asks the leader for leases that end within a time.
type ExpiringArgs struct{ Within time.Duration }

// ExpiringReply lists them.
type ExpiringReply struct{ Runs []lease.Expiring }

// Expiring responds to a follower's request.
func (s *service) Expiring(args *ExpiringArgs, reply *ExpiringReply) error {
	lt := s.leaderTerm()
	if lt == nil {
		return errNotReady
	}
	var err error
	reply.Runs, err = s.n.lessor.expiring(lt, args.Within)
	return err
}
