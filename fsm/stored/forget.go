package stored

import (
	"cmp"
	"math"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A deleted run leaves two tombstones: its name, and its position in its thread (its [Place]). After
// [event.Retention.ForgetAfterMs], the cluster removes ("forgets") them, so that the id can be used again.
//
// A new run with an old id must have none of the old run's epochs. So the cluster counts "cycles", and each cycle gives higher epochs.
//
// The functions change an [Overlay], which holds the changes that are not on disk yet.

// forgetting is the part of [Meta] that a cluster has once ForgetAfterMs was set.
type forgetting struct {
	Since event.Time // when forgetting was last switched on
	// Cycle tells a run or a thread from an earlier one with the same id: see [event.EpochsPerCycle].
	Cycle      uint64
	CycleBegan event.Time
}

// Never is the time at which something is forgotten if it must stay.
const Never event.Time = math.MaxInt64

// tombstoneTime returns the time for a new tombstone. It is 0 while the cluster does not forget, which saves its bytes.
func (m *Meta) tombstoneTime() event.Time {
	if m.Retention.ForgetAfterMs == nil {
		return 0
	}
	return m.Now
}

// deletedBy returns a time at which a run was already deleted. tombstone is the time in its tombstone. If that is 0, the run was
// deleted before forgetting was switched on.
func (m *Meta) deletedBy(tombstone event.Time) event.Time {
	return cmp.Or(tombstone, m.Forgetting.Since)
}

// ForgetsAt returns when a tombstone with that time can go.
func (m *Meta) ForgetsAt(tombstone event.Time) event.Time {
	if m.Retention.ForgetAfterMs == nil || m.Retention.Suspended {
		return Never
	}
	return m.deletedBy(tombstone) + event.Time(*m.Retention.ForgetAfterMs)
}

func (m *Meta) beginCycle() {
	m.Forgetting.Cycle, m.Forgetting.CycleBegan = m.Forgetting.Cycle+1, m.Now
}

// DuePlaces returns how many positions at the beginning of a thread can be forgotten at m.Now. next is when to ask again: m.Now
// if the search has stopped after most positions, and [Never] if time alone makes no further one due. t.First is the thread's
// first position that is not forgotten, and t.Next the one after its last.
//
// Unless the whole thread is forgotten, the last of its expired positions stays: if three have expired, two are due. That
// tombstone tells a reader whose cursor points there whether it has missed events. In the loop, due counts the expired
// positions, so the early returns subtract 1.
func (m *Meta) DuePlaces(t *ThreadHead, most int, read func(event.Ordinal) (Placed, error)) (due int, next event.Time, err error) {
	for ; t.First+event.Ordinal(due) < t.Next; due++ {
		if due == most {
			return due - 1, m.Now, nil
		}
		p, err := read(t.First + event.Ordinal(due))
		// A position that still has its run never expires, and ends the search.
		if next = Never; p.Gone() {
			next = m.ForgetsAt(p.DeletedAt)
		}
		if next > m.Now || err != nil {
			return max(0, due-1), next, err
		}
	}
	// All positions have expired, but the thread still stores interrupts. Keep one position, and with it the head, because a
	// new thread with this id must not find these interrupts.
	if t.Interrupts > 0 {
		due--
	}
	return due, Never, nil
}

// remove deletes a replicated key after all other writes of the overlay.
func (o *Overlay) remove(key []byte) {
	o.Grow(len(key))
	o.removed[string(key)] = struct{}{}
}

// ForgetName frees the id of a deleted run.
func ForgetName(o *Overlay, id event.RunID, n NameEntry) {
	// The run can have had epochs of the present cycle. A new run with its id must get higher ones, so a new cycle begins.
	if o.Meta.deletedBy(n.DeletedAt) >= o.Meta.Forgetting.CycleBegan {
		o.Meta.beginCycle()
	}
	o.SetName(id, NameEntry{}) // the zero entry means that the id is not in use
	o.countRunName(id, -1)
	o.Grow(32) // an estimate of the bytes that this adds to the next flush
	o.ForgottenRuns = append(o.ForgottenRuns, n.SID)
}

// ForgetPlaces removes the first positions of a thread, and with the last one its head.
func ForgetPlaces(o *Overlay, thread Fingerprint, head ThreadHead, positions int) {
	for range positions {
		o.remove(positionKey(Place{thread, head.First}))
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
	for n := len(overlays) - 1; n >= 0; n-- {
		for id, i := range overlays[n].Interrupts[thread] {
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
