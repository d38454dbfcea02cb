package stored

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file removes the tombstones of deleted runs and threads, so that their ids can be used again: it "forgets" them. The
// removals go into the [Overlay], and reach Badger with its flush.
//
// A run or a thread that gets such an id must be told from the forgotten one. So it must begin in a later cycle: see forget_due_times.go.

// ForgetName frees the id of a deleted run.
func ForgetName(o *Overlay, id event.RunID, n NameEntry) {
	// If the run was deleted in the present cycle, it can have had epochs of that cycle. A new run with its id must get higher
	// ones, so a new cycle begins.
	if o.Meta.deletedBy(n.DeletedAt) >= o.Meta.Forgetting.CycleBegan {
		o.Meta.beginCycle()
	}
	o.SetName(id, NameEntry{}) // the zero entry means that the id is not in use
	o.countRunName(id, -1)
	o.Grow(32) // an estimate of the bytes that this adds to the next flush
	o.ForgottenRuns = append(o.ForgottenRuns, n.SID)
}

// ForgetPositions removes the first positions of a thread, and with the last one its head. Each run has one position in its thread.
// Those from head.First up to before head.Next are left.
func ForgetPositions(o *Overlay, thread Fingerprint, head ThreadHead, positions int) {
	for range positions {
		o.remove(positionKey(Position{thread, head.First}))
		head.First++
	}
	if head.First == head.Next {
		// A new thread with this id must have another cycle than this one, so that the two can be told apart.
		if head.Cycle == o.Meta.Forgetting.Cycle {
			o.Meta.beginCycle()
		}
		o.countThreadName(thread, -1)
		head = ThreadHead{} // the zero head means that the thread is forgotten
	}
	if o.Heads[thread] == nil {
		o.Grow(len(head.ID) + len(head.Metadata) + 64) // 64 is an estimate for the head's other fields
		o.Heads[thread] = new(ThreadHead)
	}
	*o.Heads[thread] = head
}

// ForgetInterrupts removes the keys that the interrupts of a thread's deleted runs have left. A deletion has only emptied their
// values. It looks at txn and at the overlays above it, which come the newest first.
func ForgetInterrupts(o *Overlay, thread Fingerprint, txn *badger.Txn, overlays []*Overlay) error {
	empty := make(map[Fingerprint]bool)
	err := badgerdb.Scan(txn, append([]byte{keyInterrupt}, thread[:]...), func(key, value []byte) error {
		// The interrupt's fingerprint follows the key's kind (1 byte) and the thread's fingerprint (16 bytes).
		empty[Fingerprint(key[17:])] = len(value) == 0
		return nil
	})
	for _, overlay := range slices.Backward(overlays) {
		for id, i := range overlay.Interrupts[thread] {
			empty[id] = i == nil
		}
	}
	for id := range empty {
		if key := (InterruptKey{thread, id}).bytes(); empty[id] {
			o.remove(key)
		}
	}
	return err
}

// remove deletes a replicated key after all other writes of the overlay.
func (o *Overlay) remove(key []byte) {
	o.Grow(len(key))
	o.removed[string(key)] = struct{}{}
}

// writeForgotten removes forgotten keys. A forgotten run still has the key of its head, with a value that says "deleted". So this
// also marks each such run, and package upkeep later removes that key.
func (w *Writer) writeForgotten(o *Overlay) {
	for key := range o.removed {
		w.del([]byte(key))
	}
	for _, s := range o.ForgottenRuns {
		w.Put(LogKey(KeyForgotten, s), nil)
	}
}
