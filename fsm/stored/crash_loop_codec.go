package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file encodes whether a run was taken over after its host died. That is a part of the dispatch, the scheduler's state in a
// run's head.
//
// A run may itself crash its hosts, one after another. So the cluster treats the run of a dead host as a suspect until it makes
// progress. [command.Suspicion] has the evidence, and these of its counts are encoded here:
//
//   - Streak: a series of deaths of the run's hosts, each less than an hour after the last.
//   - Owed: how many steps must finish before a further one clears the suspicion. It grows with a long streak.
//   - LateDeaths: the deaths for which it is not known how many suspects the host had.

// The byte of a dispatch that says whether the run was taken over.
const (
	neverTakenOver = 0
	takenOver      = 1
	// takenOverInStreak is followed by the three counts, from command.LevelEndings on.
	takenOverInStreak = 2
)

func encodeTakeover(e *Encoder, d *command.Dispatch) {
	switch {
	case !d.TakenOver:
		e.Byte(neverTakenOver)
	// Without the newer counts, the short form is stored.
	case d.Streak == command.Streak{} && d.Owed == 0:
		e.Byte(takenOver)
	default:
		e.Byte(takenOverInStreak)
		e.Uvarint(uint64(d.LateDeaths))
		e.Uvarint(uint64(d.Owed))
		e.Uvarint(uint64(d.Streak.Deaths))
		e.Varint(int64(d.Streak.Last))
	}
}

func decodeTakeover(d *Decoder, v *command.Dispatch) {
	switch d.Byte() {
	case neverTakenOver:
	case takenOver:
		v.TakenOver = true
	case takenOverInStreak:
		v.TakenOver, v.LateDeaths, v.Owed = true, int(d.Uvarint()), int(d.Uvarint())
		v.Streak = command.Streak{Deaths: int(d.Uvarint()), Last: event.Time(d.Varint())}
	default:
		d.Fail()
	}
}
