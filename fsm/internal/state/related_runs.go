package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// This file finds other runs of a run's thread. A run's Ordinal is its position there.

// FindNext returns the run after r in its thread, or nil. Two kinds of runs do not count: those that have ended without getting
// their turn (skipped), and those that a forced retry has passed over. deleted says that the search has crossed a deleted run.
func FindNext(s *State, r *stored.Run) (_ *stored.Run, deleted bool, err error) {
	t, err := s.FindThread(r.Thread)
	for n := r.Ordinal + 1; n < t.Next && err == nil; n++ {
		var next *stored.Run
		if next, err = findAt(s, r.Thread, n); next == nil {
			deleted = true
		} else if err == nil && next.Dispatch.OrZero().Turn != command.TurnSkipped && !next.Dispatch.Passed() {
			return next, deleted, nil
		}
	}
	return nil, deleted, err
}

// findAt returns the run at a position of a thread, or nil if it is deleted.
func findAt(s *State, thread event.ThreadID, n event.Ordinal) (*stored.Run, error) {
	p, err := s.FindPosition(stored.Position{Thread: stored.FingerprintOf(thread), Ordinal: n})
	if err != nil || p.Gone() {
		return nil, err
	}
	return s.RunOf(p.SID)
}

// findFirst returns the run with which r's chain of retries began. It returns r if that is no retry, or the first run is deleted.
func findFirst(s *State, r *stored.Run) (*stored.Run, error) {
	if r.First() == "" {
		return r, nil
	}
	first, err := findNamed(s, r.First())
	// SID.Order is the order of creation. If first is newer than r, the real first run was forgotten, and its id used again.
	if err == nil && (first == nil || first.SID.Order() > r.SID.Order()) {
		return r, nil
	}
	return first, err
}
