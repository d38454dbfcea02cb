package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A host can release its lease, and so leave the run to another host. That host must come within the takeover window. Otherwise the
// cluster ends the run as lost.

// releaseLease gives up a lease. It is no error if the run has ended: then nothing changes. A host that shuts down does
// not need to know which of its runs have ended.
func releaseLease(tx *transaction, c *command.ReleaseLease) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case c.Epoch != r.Epoch || r.Epoch == 0:
		return refuse(&event.Fenced{Epoch: c.Epoch, CurrentEpoch: r.Epoch}), nil
	case r.Ended() || r.Lease == event.LeaseStateReleased:
		return command.Result{Run: r.View()}, nil
	}
	r = writableRun(tx, r)
	r.UpdatedAt = tx.now
	err = releaseRun(tx, r, c.TakeoverMs)
	leaseChanged(tx, r, withoutRenewal)
	return command.Result{Run: r.View()}, err
}

// releaseRun leaves the run to another host. The takeover window is takeoverMs. If that is nil, it is the run's own window, but
// at least a default time. r must come from [writableRun].
func releaseRun(tx *transaction, r *stored.Run, takeoverMs *int64) error {
	return leaveHost(tx, r, takeoverMs, event.ChangeReleased)
}

// leaveHost is releaseRun with a choice of the change that the change feed reports.
func leaveHost(tx *transaction, r *stored.Run, takeoverMs *int64, change event.ChangeKind) error {
	window := max(stored.OrZero(r.TakeoverMs), command.DefaultReleaseWindowMs)
	if takeoverMs != nil {
		window = *takeoverMs
	}
	r.Lease, r.WindowMs = event.LeaseStateReleased, &window
	tx.announce(change, r)
	// Update the run's entry in the index of open runs, before its concurrency slot goes to another run.
	tx.state.OpenRuns.Change(r)
	return passSlotOn(tx, r)
}
