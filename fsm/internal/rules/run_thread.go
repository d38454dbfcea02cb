package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A thread is a list of runs. Each run gets the next position, its ordinal, and positions are never used again. If a thread has had
// three runs and the second is deleted, its head has Next = 3 and Live = 2, and position 1 is empty.

// joinThread gives a new run its position in its thread.
func joinThread(tx *transaction, r *stored.Run) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	// This is the thread's first run. The cycle tells the thread from a forgotten one with the same id.
	if t.Next == 0 {
		tx.changes.AddThreadName(r.Thread)
		t.Cycle = tx.changes.Meta.Forgetting.Cycle
	}
	r.Ordinal = t.Next
	t.ID = r.Thread
	t.Next++
	t.Live++
	t.Activity = tx.now
	tx.changes.SetSlot(r, stored.Occupant{SID: r.SID})
	return nil
}

// leaveThread removes a deleted run from its thread, together with the interrupts that it has raised. Its position is not used
// again. purged says that retention has deleted it.
func leaveThread(tx *transaction, r *stored.Run, purged bool) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	t.Live--
	if t.Live == 0 {
		t.ID, t.Metadata = "", ""
	}
	// If retention has purged the run, its position keeps the run's tail (the number of its events). So a reader of the thread
	// learns whether it has missed events.
	left := stored.Occupant{}
	if purged {
		left = stored.Occupant{Purged: true, Tail: r.Tail}
	}
	tx.changes.SetSlot(r, left)
	return forgetInterrupts(tx, t, r)
}

// newestRuns returns the newest runs that a thread still has, the newest first. most must not exceed their number. Otherwise the
// search would go on through the positions at the thread's start, where retention can have removed very many runs.
func newestRuns(tx *transaction, t *stored.ThreadHead, most uint64) ([]stored.StreamID, error) {
	runs, thread := make([]stored.StreamID, 0, most), stored.FingerprintOf(t.ID)
	for n := t.Next; n > 0 && len(runs) < cap(runs); n-- {
		p, err := tx.state.FindPosition(stored.Position{Thread: thread, Ordinal: n - 1})
		if err != nil {
			return nil, err
		}
		if !p.Gone() {
			runs = append(runs, p.SID)
		}
	}
	return runs, nil
}

// writableThread returns the active overlay's copy of a thread's head, which can be changed.
func writableThread(tx *transaction, id event.ThreadID) (*stored.ThreadChange, error) {
	o := tx.changes
	if t := o.Threads[id]; t != nil {
		return t, nil
	}
	head, err := tx.state.FindThread(id)
	if err != nil {
		return nil, err
	}
	t := &stored.ThreadChange{ThreadHead: head, WasMetadata: head.Metadata}
	// Was is the time under which the list of threads has this one on disk, so that the flush can remove that entry.
	if head.Live > 0 {
		t.Was = head.Activity
	}
	// Estimate what this change adds to the next flush, in bytes and in keys.
	o.Grow(6*len(id) + len(head.Metadata) + 384)
	o.Keys += 6
	o.Threads[id], o.Heads[stored.FingerprintOf(id)] = t, &t.ThreadHead
	return t, nil
}
