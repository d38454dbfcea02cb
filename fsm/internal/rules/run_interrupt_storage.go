package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// This file writes and removes the interrupts of a thread. Each change is made in the overlay, in the map "all" with the
// thread's present interrupts, and in the thread's head. The head has their number and the XOR of their ids, with which a later read
// detects a missing one. The field RaisedBy of an interrupt is the run that raised it.

// setInterrupt adds or replaces an interrupt.
func setInterrupt(tx *transaction, t *stored.ThreadChange, thread event.ThreadID, all map[stored.Fingerprint]*stored.Interrupt, i stored.Interrupt) {
	id := stored.FingerprintOf(i.ID)
	if all[id] == nil {
		t.Interrupts++
		t.InterruptXor.Xor(id)
	}
	all[id] = &i
	if byRun := tx.interruptIndex[thread]; byRun != nil {
		byRun[i.RaisedBy] = append(byRun[i.RaisedBy], id)
	}
	tx.changes.SetInterrupt(stored.InterruptKey{Thread: stored.FingerprintOf(thread), ID: id}, &i)
	// The change becomes a part of the state hash.
	tx.effects.Write(i.Encode())
	// If this is the thread of a child, its call is checked again, because it depends on the child's interrupts.
	callChanged(tx, thread)
}

// forgetInterrupts removes the interrupts that the deleted run r has raised. Its decisions on other interrupts stay.
func forgetInterrupts(tx *transaction, t *stored.ThreadChange, r *stored.Run) error {
	// Only a run with the status waiting has raised interrupts.
	if t.Interrupts == 0 || r.Status != event.StatusWaiting {
		return nil
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	for _, id := range groupInterruptsByRun(tx, r.Thread, all)[r.SID] {
		if i := all[id]; i == nil || i.RaisedBy != r.SID {
			continue
		}
		delete(all, id)
		t.Interrupts--
		t.InterruptXor.Xor(id)
		tx.changes.SetInterrupt(stored.InterruptKey{Thread: stored.FingerprintOf(r.Thread), ID: id}, nil)
	}
	return nil
}

// interruptsByRun lists a thread's interrupts by the run that raised them. It can still contain an id that another run has used
// again later.
type interruptsByRun map[stored.StreamID][]stored.Fingerprint

// groupInterruptsByRun groups the interrupts of a thread. One log entry can delete many runs of a thread, so the transaction keeps
// the result, and setInterrupt adds to it.
func groupInterruptsByRun(tx *transaction, thread event.ThreadID, all map[stored.Fingerprint]*stored.Interrupt) interruptsByRun {
	byRun := tx.interruptIndex[thread]
	if byRun == nil {
		byRun = make(interruptsByRun)
		for id, i := range all {
			byRun[i.RaisedBy] = append(byRun[i.RaisedBy], id)
		}
		if tx.interruptIndex == nil {
			tx.interruptIndex = make(map[event.ThreadID]interruptsByRun)
		}
		tx.interruptIndex[thread] = byRun
	}
	return byRun
}
