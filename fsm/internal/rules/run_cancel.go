package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A cancel is a request: the run's host has withinMs to end the run. If it does not, the lessor, a loop on the leader, proposes a
// verdict that ends it. A run that waits has no host, so it ends at once.

// cancelRun applies a user's cancel.
func cancelRun(tx *transaction, c *command.CancelRun) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	}
	if r, err = requestCancel(tx, r, c.WithinMs); err != nil {
		return command.Result{}, err
	}
	return command.Result{Run: r.View()}, nil
}

// requestCancel cancels an open run and its descendants, and returns it.
func requestCancel(tx *transaction, r *stored.Run, withinMs int64) (*stored.Run, error) {
	return requestStop(tx, r, event.StopNone, withinMs)
}

// requestStop is requestCancel with a reason, which is StopNone for a plain cancel. The first request decides.
func requestStop(tx *transaction, r *stored.Run, why event.Stop, withinMs int64) (*stored.Run, error) {
	if r.CancelRequested {
		return r, nil
	}
	r = writableRun(tx, r)
	r.CancelRequested, r.CancelWithinMs = true, withinMs
	r.UpdatedAt = tx.now
	if why != event.StopNone {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Stop = why })
	}
	if awaitsFirstTurn(r) {
		skipTurn(r)
	} else {
		// Tell the run's watches and the lessor about the request. The lease is not extended.
		leaseChanged(tx, r, withoutRenewal)
	}
	tx.announce(event.ChangeCancelRequested, r)
	// Wake the requests with which the holder waits for cancels of its runs.
	tx.touch(state.WatchedHolder(r.Holder))
	if err := endIfWaiting(tx, r); err != nil {
		return nil, err
	}
	return r, cancelChildren(tx, r, withinMs)
}

// awaitsFirstTurn reports whether r is queued behind another run of its thread, or is a deferred child whose caller has not ended.
func awaitsFirstTurn(r *stored.Run) bool {
	return r.Dispatch.QueuedOrSkipped() || r.Dispatch.OrZero().Await.Caller
}

// skipTurn records that r never gets its turn. The index of open runs is not told, so r never competes for a concurrency slot.
func skipTurn(r *stored.Run) {
	d := *r.Dispatch
	d.Turn = command.TurnSkipped
	d.NewestInterrupted = stored.StreamID{} // only a queued run has this
	r.SetDispatch(d)
}

// endIfWaiting ends a cancelled run that has no host. If its closing events are too large for this entry, it only ends the run's
// wait, so that the lessor ends the run.
func endIfWaiting(tx *transaction, r *stored.Run) error {
	if tx.level >= command.LevelClaims && r.Waits() {
		if _, err := endByCluster(tx, r, event.StatusCancelled, command.MaxClosingAtOnce); err != nil {
			return err
		}
	}
	// Deferred means that the run waits for its turn, or for what Await names, such as a time.
	if stillWaits := r.Dispatch.Deferred() && !r.Ended(); stillWaits {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Await = command.Await{} })
		leaseChanged(tx, r, withoutRenewal)
	}
	return nil
}

// enforceCancel ends a run whose holder did not follow a cancel. Events that were written after the verdict do not stop
// it: a host that continues to write has not followed the cancel.
func enforceCancel(tx *transaction, c *command.EnforceCancel) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil || r.Epoch != c.Epoch || r.Ended() || !r.CancelRequested {
		return refuse(event.ErrStaleVerdict), err
	}
	return endByCluster(tx, r, event.StatusCancelled, c.MaxBytes)
}
