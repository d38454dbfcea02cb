package access

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/gateway/response"
)

// This file keeps a promise: one second after a key was revoked, no node that has contact with the leader reads or writes
// for it. While a node has callers, it asks the leader periodically which log entry was the last one that changed a key. It
// trusts its keys only if it has applied that entry. Such a request, with the wait for the entry, is a look-up.
//
// The node that revokes a key could instead wait until all others have applied this. But a node that was cut off or stopped
// at that time would come back with an old state, and accept the key until it has caught up. With polling, nothing
// depends on other nodes, and a node that is behind only with other entries serves its callers as before.
const (
	// freshFor is how old the node's knowledge can be when a request begins.
	freshFor = 500 * time.Millisecond
	// refreshAfter is when a request makes the node ask again, without waiting for the response.
	refreshAfter = 200 * time.Millisecond
	// recheckEvery is how often a request that is still open checks its credential.
	recheckEvery = 300 * time.Millisecond
	// lagFor is how long the node can lack a change before it ends open requests. It learns of a revocation within
	// recheckEvery, then lagFor passes, and the next check ends the request: together, this is less than a second.
	lagFor = 200 * time.Millisecond
	// lookupTimeout limits a look-up, including the wait for the entry. Writes wait as long as for a leader, reads only for readWait.
	lookupTimeout = 10 * time.Second
	readWait      = 5 * time.Second
	// leaderCheckEvery is how often a request that waits for current keys checks whether there is still a leader.
	leaderCheckEvery = 50 * time.Millisecond
)

// errBehind ends a request on a node that cannot know whether the request's key was revoked.
var errBehind = fmt.Errorf("%w: access keys have changed, and the change has not arrived", response.ErrUnavailable)

// keyFreshness says how old the keys in a node's state can be.
type keyFreshness struct {
	confirmed atomic.Pointer[moment] // the keys have every change that was acknowledged before this moment. nil: unknown
	lacking   atomic.Pointer[moment] // when the node learned that it lacks a change of the keys. nil: it lacks none
}

// moment is a time, together with the open node that has recorded it. A node can close its files and open them again, for
// example for a repair. It then has a new Node value, and its earlier moments no longer count.
type moment struct {
	node *Node
	at   time.Time
}

// since returns how long ago m was. It returns false if m is unknown or belongs to another node.
func (m *moment) since(n *Node, now time.Time) (age time.Duration, known bool) {
	if m == nil || m.node != n {
		return 0, false
	}
	return now.Sub(m.at), true
}

// fresh reports whether the node's keys were current less than freshFor ago. If that was at least refreshAfter ago, it also
// starts a request to the leader in the background.
func (k *Checker) fresh(n *Node) bool {
	age, known := k.freshness.confirmed.Load().since(n, k.now())
	if known && age < refreshAfter {
		return true
	}
	k.lookups.current(k.lookUp(n)) // starts a look-up unless one is under way, and does not wait for it
	return known && age < freshFor
}

// lags reports whether the node has contact with the leader and has lacked a change of the keys for too long.
func (k *Checker) lags() bool {
	n := k.node.Load()
	// Led reports whether the node knows a leader. The function is nil while the node's files are closed.
	if n == nil || n.Led == nil || k.fresh(n) {
		return false
	}
	age, known := k.freshness.lacking.Load().since(n, k.now())
	return known && age >= lagFor && n.Led()
}

// lookUp returns a function that brings the keys of a node up to date.
func (k *Checker) lookUp(n *Node) func() error {
	return func() error {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		began := &moment{n, k.now()}
		index, err := n.Keys.KeyIndex(ctx)
		if err != nil {
			return err
		}
		if n.Keys.Applied() < index {
			if _, known := k.freshness.lacking.Load().since(n, began.at); !known {
				k.freshness.lacking.Store(&moment{n, k.now()})
			}
			if err := n.Keys.WaitApplied(ctx, index); err != nil {
				return fmt.Errorf("%w: %w", errBehind, err)
			}
		}
		k.freshness.lacking.Store(nil)
		k.freshness.confirmed.Store(began)
		return nil
	}
}

// awaitCurrentKeys waits until the keys of this node are current. The caller must then check its credential again. The
// parameter writes says that the request is about to write. Without a leader there is no newer state. A read then uses
// the last known keys. A write keeps waiting, because it needs a leader anyway.
func (k *Checker) awaitCurrentKeys(ctx context.Context, writes bool) error {
	n := k.node.Load()
	if n == nil || n.Led == nil || k.fresh(n) {
		return nil // if the node's files are closed, the last known keys count
	}
	limit := readWait
	if writes {
		limit = lookupTimeout
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errBehind)
	defer cancel()
	mayUseLastKeys := func() bool { return !writes && !n.Led() }
	for !k.fresh(n) && !mayUseLastKeys() {
		l, leaderCheck := k.lookups.current(k.lookUp(n)), time.NewTimer(leaderCheckEvery)
		var err error
		select {
		case <-l.done:
			err = l.err
		case <-leaderCheck.C:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		leaderCheck.Stop()
		if err != nil && !mayUseLastKeys() {
			return err
		}
	}
	return nil
}

// catchUp waits until this node knows every key that exists.
func (k *Checker) catchUp(ctx context.Context) error {
	n := k.node.Load()
	if n == nil || n.Led == nil {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, readWait, errBehind)
	defer cancel()
	// A look-up that is under way can have missed the newest key. So wait for one that begins after this call.
	l := k.lookups.next(k.lookUp(n))
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
