package stored

import (
	"cmp"
	"math"

	"github.com/runlog/runlog/event"
)

// A deleted run leaves two tombstones: one under its id, and one at its position in its thread (its [Position]). After
// [event.Retention.ForgetAfterMs], the cluster removes ("forgets") them, so that the id can be used again.
//
// A new run with an old id must have none of the old run's epochs, or an old host could write to it. So the cluster counts
// "cycles", and each cycle gives higher epochs. This file says when tombstones are due. forget_overlay.go removes them.

// forgetting is the part of [Meta] that a cluster has once ForgetAfterMs was set.
type forgetting struct {
	Since event.Time // when forgetting was last switched on
	// Cycle tells a run or a thread from an earlier one with the same id: see [event.EpochsPerCycle].
	Cycle      uint64
	CycleBegan event.Time
}

// Never is the time at which something is forgotten if it must stay.
const Never event.Time = math.MaxInt64

// ForgetsAt returns when a tombstone with that time can go.
func (m *Meta) ForgetsAt(tombstone event.Time) event.Time {
	if m.Retention.ForgetAfterMs == nil || m.Retention.Suspended {
		return Never
	}
	return m.deletedBy(tombstone) + event.Time(*m.Retention.ForgetAfterMs)
}

// deletedBy returns a time at which a run was already deleted. tombstone is the time in its tombstone. If that is 0, the run was
// deleted before forgetting was switched on.
func (m *Meta) deletedBy(tombstone event.Time) event.Time {
	return cmp.Or(tombstone, m.Forgetting.Since)
}

// tombstoneTime returns the time for a new tombstone. It is 0 while the cluster does not forget, which saves its bytes.
func (m *Meta) tombstoneTime() event.Time {
	if m.Retention.ForgetAfterMs == nil {
		return 0
	}
	return m.Now
}

func (m *Meta) beginCycle() {
	m.Forgetting.Cycle, m.Forgetting.CycleBegan = m.Forgetting.Cycle+1, m.Now
}

// DuePositions returns how many positions at the beginning of a thread can be forgotten at m.Now. It reads at most most positions,
// from t.First, the first that is not forgotten.
//
// The last expired tombstone stays, unless the whole thread goes. It tells a reader whose cursor points there whether it has
// missed events. So if three tombstones have expired and a run follows them, two are due.
//
// next is when to ask again: m.Now if the search has stopped at its limit, and [Never] if time alone makes no further one due.
func (m *Meta) DuePositions(t *ThreadHead, most int, read func(event.Ordinal) (Occupant, error)) (due int, next event.Time, err error) {
	expired := 0
	for ; t.First+event.Ordinal(expired) < t.Next; expired++ {
		if expired == most {
			return expired - 1, m.Now, nil
		}
		p, err := read(t.First + event.Ordinal(expired))
		expiresAt := Never // if the position still has its run
		if p.Gone() {
			expiresAt = m.ForgetsAt(p.DeletedAt)
		}
		if expiresAt > m.Now || err != nil {
			return max(0, expired-1), expiresAt, err
		}
	}
	// All positions have expired. If the thread still stores interrupts, one position stays, and with it the head, because a new
	// thread with this id must not find these interrupts.
	if t.Interrupts > 0 {
		return expired - 1, Never, nil
	}
	return expired, Never, nil
}
