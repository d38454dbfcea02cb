package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A run needs a concurrency slot of its agent to get a host. If it has a limit, which it shares with the runs that have the same key,
// it also needs a slot there. A host can yield that second slot for a time, and keep the lease. Its states are:
//
//	SlotTaken    the run has its slot
//	SlotYielded  another run may use it
//	SlotWanted   the host waits to get it back. The next free slot is reserved for it
//	SlotLeft     the lease has expired while the run had no slot

// checkConcurrency refuses to give a host to an open run if its agent has no slot for it. The leader has checked this, but the
// command of a claim can arrive after an election, and a host can acquire a run without a claim.
func checkConcurrency(tx *transaction, r *stored.Run) event.Refusal {
	if tx.state.OpenRuns.Admits(r, tx.state.Agents.Load()) {
		return nil
	}
	return &event.NotReady{Wait: &event.Wait{For: event.WaitLimit}, Agent: r.Agent()}
}

// hasFreeSlot reports whether the limit of a run allows it to get a new host. A run always needs a slot for that, even if it had
// yielded its slot under the previous host.
func hasFreeSlot(tx *transaction, r *stored.Run) bool {
	d, open := r.Dispatch, &tx.state.OpenRuns
	// The run has no lease, or its lease has expired with SlotLeft.
	if countsInLimit := d.HasSlotWith(r.Lease); !countsInLimit {
		return !open.Reached(r.Thread, d.Limit)
	}
	// A host steals the run from a holder without the slot. It gets the run only if the run could take its slot back at once.
	// SlotWith is the run's state from the table above, except that an expired lease that still counts is always SlotTaken.
	if hasYielded := d.SlotWith(r.Lease) != command.SlotTaken; hasYielded && tx.level >= command.LevelEndings {
		return open.SlotAfterYield(r) == command.SlotTaken
	}
	// The new host gets the slot of the previous one.
	return true
}

// leaveSlot is called when a lease has expired. If the run had given up its concurrency slot, it does not get one back
// because its host died. r must come from [writableRun].
func leaveSlot(tx *transaction, r *stored.Run) error {
	was := r.Dispatch.OrZero().Slot
	if was == command.SlotTaken || tx.level < command.LevelEndings {
		return nil
	}
	r.ChangeDispatch(func(d *command.Dispatch) { d.Slot = command.SlotLeft })
	tx.state.OpenRuns.Change(r) // updates the counts of used slots
	if hadReservation := was == command.SlotWanted; hadReservation {
		return passSlotOn(tx, r)
	}
	return nil
}

// passSlotOn is called after a run has ended, was released, or has yielded its slot. If the run had a concurrency limit, a slot is
// free now. Any run that waits for this limit could take it. Only one of them is announced as ready, because there can be very many.
func passSlotOn(tx *transaction, r *stored.Run) error {
	// A run without a limit has no slot. Nor has one that ended while it still waited, or before its turn in its thread.
	if !r.Dispatch.Limited() || r.Ended() && (r.Dispatch.Deferred() || r.Dispatch.QueuedOrSkipped()) {
		return nil
	}
	// Free slots go to the oldest waiting runs. With three free slots, for example, the two oldest could start before this slot
	// became free. So the run to announce is the third: the last one that fits.
	fits := tx.state.OpenRuns.LastFitting(r.Dispatch.Limit.In(r.Thread))
	if fits == nil || fits.SID == r.SID {
		return nil
	}
	next, err := tx.state.RunOf(fits.SID)
	if err == nil && !paused(tx, next) {
		announceReady(tx, next)
	}
	return err
}
