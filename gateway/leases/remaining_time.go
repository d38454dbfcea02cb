package leases

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Clock adds to responses how long a lease still lasts. Only the leader knows this.
type Clock struct {
	Leases interface {
		LeaseRemaining(run event.RunID) (time.Duration, bool)
	} // nil: this node has no leases
	Skips Skips // nil, unless tests move the node's time
}

// Skips knows how far tests have moved the node's clock. A skip is one such jump: see package skip.
type Skips interface {
	// SkippedMs returns the sum of the skips up to a time of the log.
	SkippedMs(at event.Time) int64
}

// Skipped returns the sum of the skips when a run got its lease. It is nil in production, and for a run without a host.
func (l Clock) Skipped(run *event.Run) *int64 {
	if l.Skips == nil || run.Lease == nil || run.Lease.State != event.LeaseStateHeld {
		return nil
	}
	return new(l.Skips.SkippedMs(run.UpdatedAt))
}

// Show sets how long a run's lease still lasts.
func (l Clock) Show(run *event.Run) {
	if l.Leases == nil || run.Lease == nil || run.Lease.State != event.LeaseStateHeld || run.Ended {
		return
	}
	if left, ok := l.Leases.LeaseRemaining(run.RunID); ok {
		ms := left.Milliseconds()
		run.Lease.ExpiresInMs = &ms
	}
}

// RenewedBy returns the remaining time in ms of the lease that an append renewed. It is -1 if there is no
// lease or this node does not know the time.
func (l Clock) RenewedBy(b *event.Batch, a *command.Appended) int64 {
	if l.Leases == nil || b.Epoch == nil || a.Duplicate {
		return -1
	}
	left, ok := l.Leases.LeaseRemaining(b.Run)
	if !ok {
		return -1
	}
	return left.Milliseconds()
}
