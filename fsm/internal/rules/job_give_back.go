package rules

import (
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A host whose code does not fit the step records of a run gives the run back, so that a host with other code can
// continue it. If no host can, the run fails as diverged.

// giveBack leaves a run to other hosts, because its host cannot follow the step records.
func giveBack(tx *transaction, c *event.GiveBack) (event.Result, error) {
	r, refusal, err := heldRun(tx, c.Run, c.Epoch)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case r.Lease == event.LeaseStateReleased: // the command is repeated
		return event.Result{Run: r.View()}, nil
	case !r.Offered():
		return refuse(&event.InvalidEvent{Reason: "no claim gets this run, so its host must end it"}), nil
	}
	r = writableRun(tx, r)
	r.ChangeDispatch(func(d *event.Dispatch) { d.GivenBack = d.GivenBack.After(c, tx.now) })
	if r.Dispatch.GivenBack.TooLong(tx.now) && !r.CancelRequested {
		return endDiverged(tx, r)
	}
	r.UpdatedAt = tx.now
	err = releaseRun(tx, r, nil)
	leaseChanged(tx, r, false)
	return event.Result{Run: r.View()}, err
}

// failGivenBack ends a run that no live host can follow.
func failGivenBack(tx *transaction, c *event.FailGivenBack) (event.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	ready := r.Waits() && !r.Dispatch.Deferred() && !r.CancelRequested && !paused(tx, r)
	if !ready || r.Dispatch.OrZero().GivenBack.By == "" || r.ClosingBytes(event.StatusFailed, tx.level) > c.MaxBytes {
		return refuse(event.ErrStaleVerdict), nil
	}
	return endDiverged(tx, writableRun(tx, r))
}

// endDiverged fails a run with the message of the last host that gave it back. r must be the active overlay's copy.
func endDiverged(tx *transaction, r *stored.Run) (event.Result, error) {
	r.ChangeDispatch(func(d *event.Dispatch) { d.GivenBack.Failed = true })
	return endByCluster(tx, r, event.StatusFailed, math.MaxUint64)
}
