package rules

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// How a host acquires the lease of a run. Each lease has a higher epoch than the one before, which fences the earlier host. A host
// can repeat its request with the same idempotency key (c.Key). A run's takeover window is how long it can be without a live lease
// before the cluster ends it as lost.

// acquireLease gives a run's lease to the holder that requests it. A steal succeeds even if another holder's lease is
// live.
func acquireLease(tx *transaction, c *command.AcquireLease) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// A repeated request has raised the epoch itself, so its expected epoch no longer matches.
	_, isRepeat := r.AcquiredBy(c.Key)
	if c.IfEpoch != nil && *c.IfEpoch != r.Epoch && !isRepeat {
		return refuse(&event.Fenced{Epoch: *c.IfEpoch, CurrentEpoch: r.Epoch}), nil
	}
	return grantLease(tx, r, c)
}

// grantLease gives a run's lease to a holder with a new epoch, unless another holder's lease is live or the run is not
// ready. A repeated request gets the same epoch as the first time. So an epoch is never given to two requests, and a
// request never gets two epochs.
func grantLease(tx *transaction, r *stored.Run, c *command.AcquireLease) (command.Result, error) {
	if epoch, ok := r.AcquiredBy(c.Key); ok {
		return repeatedResult(r, epoch), nil
	}
	switch {
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	case r.Lease == event.LeaseStateHeld && r.Holder != c.Holder && !c.Steal:
		return refuse(&event.LeaseHeld{Holder: r.Holder}), nil
	// The run is a retry, and the host is too old to know retries. It would run all steps again.
	case r.RetryOf() != "" && !c.KnowsRetries:
		return refuse(&event.NotReady{RetryOf: r.RetryOf(), Agent: r.Agent()}), nil
	}
	if refusal := cmp.Or(checkReady(tx, r, c.Agent), checkPause(tx, r, c.Holder), checkConcurrency(tx, r)); refusal != nil {
		return refuse(refusal), nil
	}
	r = writableRun(tx, r)
	holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	leaseChanged(tx, r, withRenewal)
	return command.Result{Run: r.View()}, nil
}

// repeatedResult returns the result for a repeated request that already got an epoch. If another host has acquired the run since
// then, the result is Fenced, because the run's current epoch belongs to that host.
// The epoch 0 means that the request has created the run without a lease. Such a request is never fenced.
func repeatedResult(r *stored.Run, epoch event.Epoch) command.Result {
	if epoch != 0 && epoch != r.Epoch {
		return refuse(&event.Fenced{Epoch: epoch, CurrentEpoch: r.Epoch})
	}
	return command.Result{Run: r.View()}
}

// holdRun makes holder the run's holder, with the next epoch.
func holdRun(tx *transaction, r *stored.Run, holder event.HolderID, leaseMs int64, key event.IdempotencyKey) {
	// Record the previous holder, and keep the last MaxEarlier ones. The list is copied, because older copies of the run share it.
	if r.Epoch > 0 && tx.level >= command.LevelAccess {
		keep := r.Earlier[max(0, len(r.Earlier)-stored.MaxEarlier+1):]
		r.Earlier = append(append([]event.EpochHolder(nil), keep...), event.EpochHolder{Epoch: r.Epoch, Holder: r.Holder})
	}
	r.Epoch = nextEpoch(tx, r)
	r.Holder, r.LeaseMs, r.Lease = holder, leaseMs, event.LeaseStateHeld
	// Record the idempotency key in the same way, so that a repeated request gets this epoch.
	if key != (event.IdempotencyKey{}) {
		keep := r.Acquired[max(0, len(r.Acquired)-stored.MaxAcquisitions+1):]
		r.Acquired = append(append([]stored.Acquisition(nil), keep...), stored.Acquisition{Key: key, Epoch: r.Epoch})
	}
	r.WindowMs = nil // a takeover window from a release counts only until the next host
	// The new host takes the run's concurrency slot.
	if r.Dispatch != nil && r.Dispatch.Slot != command.SlotTaken {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Slot = command.SlotTaken })
	}
	r.UpdatedAt = tx.now
	// Without a takeover window, the cluster would never end the run. A run with a lease gets at least the window 0.
	if r.TakeoverMs == nil {
		r.TakeoverMs = new(int64)
	}
	beginTimeout(tx, r)
	tx.announce(event.ChangeAcquired, r)
}

// nextEpoch returns the epoch of a run's next lease. Usually this is the present epoch plus 1. But epochs are divided into
// cycles, which are a billion apart, and two cases move to a higher cycle.
func nextEpoch(tx *transaction, r *stored.Run) event.Epoch {
	next := r.Epoch + 1
	// A forgotten run can have had the same id. The first lease begins in the present cycle, above all epochs of that run.
	if r.Epoch == 0 {
		next = next.InCycle(tx.changes.Meta.Forgetting.Cycle)
	}
	// The run is older than the last restore. Its epochs must be above those that hosts got after the backup was made.
	if era := tx.state.Roster.Load().Era(); era.Began != 0 && r.SID.Index() < era.Index {
		next = max(next, next.InCycle(era.CycleOf(r.StartedAt)))
	}
	return next
}

// The values of renewed, which says whether the time of a lease begins again.
const (
	withRenewal    = true
	withoutRenewal = false
)

// leaseChanged adds a change of a run's lease to the state hash. It notifies the run's watches, and the lessor, which is the leader's
// loop that keeps the time of leases.
func leaseChanged(tx *transaction, r *stored.Run, renewed bool) {
	runChanged(tx, r)
	tx.touchRun(r)
	tx.reportLease(r, renewed)
}
