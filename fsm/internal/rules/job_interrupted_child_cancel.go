package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A child run that ends with an interrupt keeps its caller waiting. A cancel of the caller, or the expiry of the interrupt, must
// still reach that ended child. So the child is marked in its dispatch, its state in the scheduler. This file sets and clears the mark.
// "call" is the thread of a child, and RaisedBy the run that has raised an interrupt.

// markInterrupted brings the children in a call's thread in line with the thread's interrupts. For each child, it records
// whether it has a pending interrupt ([command.Ending.Interrupted]), and when the first of them expires ([command.Ending.ExpiresAt]).
func markInterrupted(tx *transaction, call event.ThreadID) error {
	pending, err := pendingInterrupts(tx, call)
	if err != nil {
		return err
	}
	// Begin with the children that were marked until now, because they can have lost their interrupts.
	interruptedRuns := slices.Clone(tx.state.OpenRuns.Calls.InterruptedRuns(call))
	expiries := make(map[stored.StreamID]event.Time)
	for _, id := range stored.SortedKeys(pending) {
		i := pending[id]
		interruptedRuns = append(interruptedRuns, i.RaisedBy)
		// Keep the earliest expiry of each run. 0 means never, and also gets an entry, because the entry marks the run as interrupted.
		if first, at := expiries[i.RaisedBy], expiryOf(tx, i); first == 0 || at != 0 && at < first {
			expiries[i.RaisedBy] = at
		}
	}
	for _, sid := range interruptedRuns {
		r, err := tx.state.RunOf(sid)
		if err != nil {
			return err
		}
		d := r.Dispatch.OrZero()
		expiresAt, isInterrupted := expiries[sid]
		// Only children are marked. A child that an expiry has stopped still has pending interrupts, but must stay unmarked.
		if d.Caller == "" || d.Stop == event.StopExpiry {
			continue
		}
		if d.Interrupted != isInterrupted || d.ExpiresAt != expiresAt {
			changeChild(tx, r, func(d *command.Dispatch) { d.Interrupted, d.ExpiresAt = isInterrupted, expiresAt })
		}
	}
	return nil
}

// expiryOf returns the log's time at which an interrupt expires, or 0.
func expiryOf(tx *transaction, i *stored.Interrupt) event.Time {
	if i.Terms.ExpiresAt == 0 {
		return 0
	}
	return tx.clock().LogTime(i.Terms.ExpiresAt, 0)
}

// closeInterrupts ends the call of a child that waits for a decision. It cancels the child's interrupts. Those that have
// expired stay expired, so that readers see the reason.
func closeInterrupts(tx *transaction, r *stored.Run, why event.Stop) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	for _, id := range stored.SortedKeys(all) {
		i := *all[id]
		expired := why == event.StopExpiry && i.Terms.Expired(tx.clock().TimeOfDay())
		if i.RaisedBy == r.SID && i.Status == event.InterruptPending && !expired {
			i.Status = event.InterruptCancelled
			setInterrupt(tx, t, r.Thread, all, i)
		}
	}
	r = writableRun(tx, r)
	r.UpdatedAt = tx.now
	changeChild(tx, r, func(d *command.Dispatch) { d.Stop, d.Interrupted, d.ExpiresAt = why, false, 0 })
	return wakeCallers(tx, r)
}

// changeChild changes the dispatch of a child, which can have ended.
func changeChild(tx *transaction, r *stored.Run, change func(*command.Dispatch)) {
	r = writableRun(tx, r)
	r.ChangeDispatch(change)
	if r.Ended() {
		// An ended child is tracked in memory only while it has a pending interrupt. 32 estimates the bytes for the next flush.
		tx.changes.Mark(r.SID, stored.ChangeInterrupted, 32)
		tx.state.OpenRuns.ChangeInterrupted(r)
	} else {
		// Tell the leader's loop that expires leases about the change.
		tx.reportLease(r, withoutRenewal)
	}
	runChanged(tx, r)
	tx.touchRun(r)
}

// markOlderInterrupted finds the children that have raised interrupts before [command.LevelEndings], so that cancels and
// expiries reach them.
func markOlderInterrupted(tx *transaction) error {
	raisedBy := make(map[stored.InterruptKey]stored.StreamID)
	record := func(key stored.InterruptKey, i *stored.Interrupt) {
		delete(raisedBy, key)
		if i != nil && i.Status == event.InterruptPending {
			raisedBy[key] = i.RaisedBy
		}
	}
	// Read all interrupts from disk, and then apply the changes that are only in memory, the older overlay first.
	if err := stored.ScanAllInterrupts(tx.state.Latest.Txn, record); err != nil {
		return err
	}
	for _, o := range slices.Backward(tx.state.Overlays()) {
		for thread, of := range o.Interrupts {
			for id, i := range of {
				record(stored.InterruptKey{Thread: thread, ID: id}, i)
			}
		}
	}
	var threads []event.ThreadID
	for _, sid := range raisedBy { // in any order: the threads are sorted below
		r, err := tx.state.RunOf(sid)
		if err != nil {
			return err
		}
		threads = append(threads, r.Thread)
	}
	slices.Sort(threads)
	for _, thread := range threads {
		// This only notes the thread. [reconcileCalls] marks its children at the end of the command.
		callChanged(tx, thread)
	}
	return nil
}
