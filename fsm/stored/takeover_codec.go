package stored

import "github.com/runlog/runlog/event"

// This file stores whether a run was taken over after its host died, with the counts that detect a crash loop: see
// [event.Suspicion]. It is a part of the dispatch, the scheduler's state in a run's head.
//
// A streak is a series of deaths of the run's hosts, each less than an hour after the last. Owed is how many steps must still finish
// before progress counts. LateDeaths counts the deaths for which the number of other suspect runs on the host is not known.

// The byte of a dispatch that says whether the run was taken over.
const (
	neverTakenOver = 0
	takenOver      = 1
	// takenOverInStreak is followed by the parts of a suspicion that only clusters of event.LevelEndings have.
	takenOverInStreak = 2
)

func encodeTakeover(e *Encoder, d *event.Dispatch) {
	switch {
	case !d.TakenOver:
		e.Byte(neverTakenOver)
	// Without the newer counts, the short form is enough, which older nodes can read.
	case d.Streak == event.Streak{} && d.Owed == 0:
		e.Byte(takenOver)
	default:
		e.Byte(takenOverInStreak)
		e.Uvarint(uint64(d.LateDeaths))
		e.Uvarint(uint64(d.Owed))
		e.Uvarint(uint64(d.Streak.Deaths))
		e.Varint(int64(d.Streak.Last))
	}
}

func decodeTakeover(d *Decoder, v *event.Dispatch) {
	switch d.Byte() {
	case neverTakenOver:
	case takenOver:
		v.TakenOver = true
	case takenOverInStreak:
		v.TakenOver, v.LateDeaths, v.Owed = true, int(d.Uvarint()), int(d.Uvarint())
		v.Streak = event.Streak{Deaths: int(d.Uvarint()), Last: event.Time(d.Varint())}
	default:
		d.Fail()
	}
}
