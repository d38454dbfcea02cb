package stored

import "github.com/runlog/runlog/event"

// This file stores whether a run was taken over after its host died, with the counts that detect a crash loop: see
// [event.Suspicion]. It is a part of the dispatch in a run's head.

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
