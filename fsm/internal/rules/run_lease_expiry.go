package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// If a host stops renewing its lease, the lease expires ("lapses"), and another host may acquire the run. The holder can still revive
// it. If no host comes in time, the run ends as lost. Only the lessor, a loop on the leader, keeps these times. It proposes verdicts,
// which Apply checks again.

// expireLease lets other hosts acquire a run, because its holder did not renew the lease in time.
func expireLease(tx *transaction, c *command.ExpireLease) (command.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil || r.Lease != event.LeaseStateHeld {
		return refuse(event.ErrStaleVerdict), err
	}
	r = writableRun(tx, r)
	r.Lease = event.LeaseStateLapsed
	tx.announce(event.ChangeLapsed, r)
	// If the run had given up its concurrency slot, the death of its host must not give it one back.
	err = leaveSlot(tx, r)
	leaseChanged(tx, r, withoutRenewal)
	return command.Result{Run: r.View()}, err
}

// reviveLease makes an expired lease live again or changes its length, because the holder has renewed it.
func reviveLease(tx *transaction, c *command.ReviveLease) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case c.Epoch != r.Epoch:
		return refuse(&event.Fenced{Epoch: c.Epoch, CurrentEpoch: r.Epoch}), nil
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	}
	changesLength := r.Lease == event.LeaseStateHeld && c.LeaseMs > 0 && c.LeaseMs != r.LeaseMs
	if r.Lease == event.LeaseStateLapsed || changesLength {
		r = writableRun(tx, r)
		r.Lease = event.LeaseStateHeld
		if c.LeaseMs > 0 {
			r.LeaseMs = c.LeaseMs
		}
		leaseChanged(tx, r, withRenewal)
	}
	return command.Result{Run: r.View()}, nil
}

// expireRun ends a run whose host is gone and that no other host has acquired.
func expireRun(tx *transaction, c *command.ExpireRun) (command.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	// Since the lessor decided, the run's agent has been paused, or has got the setting keepWaiting, with which its runs wait for a
	// host without a limit. So only the lease expires, and the run stays open.
	if keepsWaiting(tx, r) {
		return expireLease(tx, &command.ExpireLease{Run: c.Run, Epoch: c.Epoch, Tail: c.Tail})
	}
	return endByCluster(tx, r, event.StatusLost, c.MaxBytes)
}

// findRunOfVerdict finds the run of a verdict. stale says that the verdict came too late: since the lessor decided, another
// host has acquired the run (another epoch), or the run got events (another tail) or ended.
func findRunOfVerdict(tx *transaction, id event.RunID, epoch event.Epoch, tail event.Offset) (r *stored.Run, stale bool, err error) {
	r, refusal, err := existingRun(tx, id)
	if refusal != nil || err != nil {
		return nil, true, err
	}
	return r, r.Epoch != epoch || r.Tail != tail || r.Ended(), nil
}
