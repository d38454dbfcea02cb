package rules

import (
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A host whose code does not fit the step records of a run gives the run back, so that a host with other code can
// continue it. If no host can, the run fails as diverged.

// giveBack leaves a run to other hosts, because its host cannot follow the step records.
func giveBack(tx *transaction, c *command.GiveBack) (command.Result, error) {
	r, refusal, err := heldRun(tx, c.Run, c.Epoch)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case r.Lease == event.LeaseStateReleased: // the command is repeated
		return command.Result{Run: r.View()}, nil
	// The run was not created for a claim, so no other host would get it.
	case !r.Offered():
		return refuse(&event.InvalidEvent{Reason: "no claim gets this run, so its host must end it"}), nil
	}
	r = writableRun(tx, r)
	// Record the host's process, so that its claims do not get the run again. If hosts have given the run back for ten
	// minutes in a row, it fails. A cancelled run is released instead, and ends as cancelled.
	r.ChangeDispatch(func(d *command.Dispatch) { d.GivenBack = d.GivenBack.After(c, tx.now) })
	if r.Dispatch.GivenBack.TooLong(tx.now) && !r.CancelRequested {
		return endDiverged(tx, r)
	}
	r.UpdatedAt = tx.now
	err = releaseRun(tx, r, nil)
	leaseChanged(tx, r, false) // false: the lease was not renewed
	return command.Result{Run: r.View()}, err
}

// failGivenBack ends a run that no live host can follow.
func failGivenBack(tx *transaction, c *command.FailGivenBack) (command.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	// The leader has found no host that is left to try. That counts only if the run waits for nothing but a host, some host
	// has given it back (By), and its closing events fit into the size that the verdict allows.
	// A run is deferred while it waits for its turn in the thread, or for something that its agent awaits.
	ready := r.Waits() && !r.Dispatch.Deferred() && !r.CancelRequested && !paused(tx, r)
	if !ready || r.Dispatch.OrZero().GivenBack.By == "" || r.ClosingBytes(event.StatusFailed, tx.level) > c.MaxBytes {
		return refuse(event.ErrStaleVerdict), nil
	}
	return endDiverged(tx, writableRun(tx, r))
}

// endDiverged fails a run with the message of the last host that gave it back. r must be the active overlay's copy.
func endDiverged(tx *transaction, r *stored.Run) (command.Result, error) {
	r.ChangeDispatch(func(d *command.Dispatch) { d.GivenBack.Failed = true })
	return endByCluster(tx, r, event.StatusFailed, math.MaxUint64) // no limit for the size of the closing events
}
