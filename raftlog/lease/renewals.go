package lease

import (
	"errors"
	"time"

	"github.com/runlog/runlog/event"
)

// A holder renews its lease with the leader. This file extends leases, and tells how long they last. A renewal usually changes only
// the leader's memory, not the log.

// ErrJudged is the error of a renewal while a verdict about the lease has no result yet. Try again when the
// result is known.
var ErrJudged = errors.New("the cluster is just deciding about this lease")

// Renewal is the result of a renewal.
type Renewal struct {
	// Left is the remaining time of the lease.
	Left time.Duration
	// CancelRequested is true if the holder should end the run.
	CancelRequested bool
	// Write means that the renewal is valid only when a [command.ReviveLease] has been applied. This is necessary
	// if the lease had expired, or if it is longer than the log says. A new leader would not know this.
	Write bool
}

// Renew extends a run's lease to leaseMs from now. 0 means the duration in the log. The errors are:
//
//   - [event.ErrRunNotFound]: the run has ended, never had a lease, or does not exist;
//   - *[event.Fenced]: the run is at another epoch, or the lease was released;
//   - [ErrJudged].
func (l *Lessor) Renew(run event.RunID, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	return l.renew(name{id: run}, epoch, leaseMs)
}

// RenewLock is Renew for a lock. An expired lock cannot be renewed.
func (l *Lessor) RenewLock(lock event.LockName, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	return l.renew(name{event.RunID(lock), true}, epoch, leaseMs)
}

func (l *Lessor) renew(n name, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	it := l.items[n]
	switch {
	case it == nil:
		return Renewal{}, event.ErrRunNotFound
	case it.epoch != epoch || !it.renewable():
		return Renewal{}, &event.Fenced{Epoch: epoch, CurrentEpoch: it.epoch}
	case it.pending:
		return Renewal{}, ErrJudged
	}
	// l.start is the time from which a lease counts that begins now.
	left := it.renew(leaseMs, l.start())
	// A renewal shows that the host has survived the run so far, which matters if the run is suspected of crashing hosts.
	l.readyRuns.recordAlive(it, l.start())
	l.schedule(it)
	return Renewal{
		Left: left, CancelRequested: it.cancelRequested,
		Write: it.state != event.LeaseStateHeld || leaseMs > it.leaseMs,
	}, nil
}

// Heard records that the holder of an epoch is alive, although its request could not be carried out. The lease,
// or the window of an expired lease, then lasts for at least one more lease time.
func (l *Lessor) Heard(run event.RunID, epoch event.Epoch) {
	if it := l.items[name{id: run}]; it != nil && it.epoch == epoch && it.renewable() {
		it.extend(l.start())
	}
}

// Remaining returns the remaining time of the run's lease. false means that the run has no live lease.
func (l *Lessor) Remaining(run event.RunID) (time.Duration, bool) {
	it := l.items[name{id: run}]
	if it == nil || it.state != event.LeaseStateHeld {
		return 0, false
	}
	return max(it.leaseEnd-l.start(), 0), true
}

// RemainingLock is Remaining for a lock.
func (l *Lessor) RemainingLock(lock event.LockName) (time.Duration, bool) {
	it := l.items[name{event.RunID(lock), true}]
	if it == nil || it.state != event.LeaseStateHeld {
		return 0, false
	}
	return max(it.leaseEnd-l.start(), 0), true
}

// Expiring is a run with a live lease that ends soon.
type Expiring struct {
	Run   event.RunID
	Epoch event.Epoch
	Left  time.Duration
}

// Expiring returns the runs whose live leases end within the given time, in no particular order.
func (l *Lessor) Expiring(within time.Duration) []Expiring {
	var soon []Expiring
	for n, it := range l.items {
		if n.lock || it.leaseEnd > l.start()+within {
			continue
		}
		if left, ok := l.Remaining(n.id); ok && left <= within {
			soon = append(soon, Expiring{n.id, it.epoch, left})
		}
	}
	return soon
}
