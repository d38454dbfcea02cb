package read

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A run's ordinal is its position in its thread. After a restore, a new run can get the ordinal of a run that the restore has
// lost. So the ordinal in a cursor also contains the number of the era, which changes with each restore. Ordinal.Era returns
// that number, and Ordinal.Position the bare position. This file makes and checks such cursors.

// ordinalOf returns the ordinal for cursors that point into r: its position, with the era in which it was created. r.SID.Index()
// is the index of the Raft entry that created r. See [event.Era].
func ordinalOf(s *state.State, r *stored.Run) event.Ordinal {
	return r.Ordinal.In(s.Roster.Load().EraAt(r.SID.Index()))
}

// futureOrdinal is ordinalOf for a position that has no run yet. It has the current era, which is that of the largest index.
func futureOrdinal(s *state.State, position event.Ordinal) event.Ordinal {
	return position.In(s.Roster.Load().EraAt(math.MaxUint64))
}

// ThreadHas reports whether a reader can continue at a cursor without missing a run. It cannot if the cursor is beyond the
// thread's end, or in a part that a restore has lost. end is the result of [ThreadReader.ThreadEnd].
func (rd *ThreadReader) ThreadHas(ctx context.Context, id event.ThreadID, at, end event.ThreadCursor) (bool, error) {
	eras, era := rd.state.Roster.Load().Eras, at.Ordinal.Era()
	at.Ordinal, end.Ordinal = at.Ordinal.Position(), end.Ordinal.Position()
	// The cursor must not be beyond the thread's end, and its era must be one that this cluster has had. Era 0 is the first one.
	has := CompareCursors(at, end) <= 0 && (era == 0 || slices.ContainsFunc(eras, func(e event.Era) bool { return e.Number == era }))
	// No restore can have lost anything before a cursor of the current era, or before the thread's beginning.
	if !has || era == rd.state.Roster.Load().EraAt(math.MaxUint64) || at == (event.ThreadCursor{}) {
		return has, nil
	}
	// The cursor is from an earlier era. Find the newest run that its reader claims to know. If that run is from a later era,
	// the reader knows a lost run with the same position. If the cursor is beyond the run's tail, it knows lost events.
	err := EachRun(ctx, rd.state, event.RunQuery{ThreadID: id}, func(r *stored.Run) bool {
		if r.Thread != id || CompareCursors(event.ThreadCursor{Ordinal: r.Ordinal}, at) >= 0 {
			return true
		}
		has = ordinalOf(rd.state, r).Era() <= era && (r.Ordinal < at.Ordinal || at.Offset <= r.Tail)
		return false
	})
	return has, rd.state.StopIfDamaged(err)
}

// RunStart returns the cursor before a run's first event. If the thread lacks the run, that is the thread's beginning.
func (rd *ThreadReader) RunStart(id event.ThreadID, run event.RunID) (event.ThreadCursor, error) {
	s, err := rd.state.ReadRun(run)
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) {
		return event.ThreadCursor{}, nil
	}
	if err != nil {
		return event.ThreadCursor{}, err
	}
	defer s.Close()
	if s.Run.Thread != id {
		return event.ThreadCursor{}, nil
	}
	return event.ThreadCursor{Ordinal: ordinalOf(rd.state, s.Run)}, nil
}
