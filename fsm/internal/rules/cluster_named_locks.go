package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for named locks. A lock has a holder, an epoch and a lease time, like the lease of a run. The lessor is the
// loop on the leader that notices when that time is over.

// acquireLock gives a lock to a holder with a new epoch, unless another holder has it. A holder that acquires its own lock
// again gets a new epoch, too.
func acquireLock(tx *transaction, c *command.AcquireLock) command.Result {
	if l := tx.state.Locks[c.Name]; l != nil {
		switch {
		// A retry of the request that has acquired the lock, with the same idempotency key. It gets the same epoch.
		case c.Key != event.IdempotencyKey{} && c.Key == l.Key:
			return command.Result{LockEpoch: l.Epoch}
		case l.Holder != c.Holder:
			return refuse(&event.LeaseHeld{Holder: l.Holder})
		}
	}
	tx.changes.Meta.LockEpoch++
	l := &stored.Lock{Epoch: tx.changes.Meta.LockEpoch, Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key}
	tx.state.Locks[c.Name] = l
	lockChanged(tx, c.Name, l)
	return command.Result{LockEpoch: l.Epoch}
}

// releaseLock frees a lock that its holder has released.
func releaseLock(tx *transaction, c *command.ReleaseLock) command.Result {
	l := tx.state.Locks[c.Name]
	if l == nil || l.Epoch != c.Epoch {
		return refuse(&event.Fenced{Epoch: c.Epoch, CurrentEpoch: stored.OrZero(l).Epoch})
	}
	freeLock(tx, c.Name)
	return command.Result{}
}

// expireLock frees a lock whose holder did not renew it in time.
func expireLock(tx *transaction, c *command.ExpireLock) command.Result {
	if l := tx.state.Locks[c.Name]; l == nil || l.Epoch != c.Epoch {
		return refuse(event.ErrStaleVerdict)
	}
	freeLock(tx, c.Name)
	return command.Result{}
}

func freeLock(tx *transaction, name event.LockName) {
	delete(tx.state.Locks, name)
	// The zero lock is the stored form of a free one.
	lockChanged(tx, name, &stored.Lock{})
}

// lockChanged stores a lock, adds it to the state hash, and notifies the lessor and the clients that wait for the lock.
func lockChanged(tx *transaction, name event.LockName, l *stored.Lock) {
	tx.changes.SetLock(name, l)
	tx.effects.WriteString(string(name))
	tx.effects.Write(l.Encode())
	tx.touch(state.WatchedLock(name))
	tx.leaseViews = append(tx.leaseViews, stored.LockView(name, l))
}
