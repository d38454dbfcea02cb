package state

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/stored"
)

// The id of a deleted run stays in use for some time, and is then forgotten. This file decides which ids can be forgotten, and
// what an id means afterwards: a run can name a forgotten run, and another run can have that id by now. The caller must hold
// the state's lock.
//
// A fork is a stream that was branched off a run, and still reads its events. A "work" is a run with the runs that resume or
// retry it, and has the id of its first run. A cycle is a number that tells a new run from a forgotten one with the same id.

// Forgettable reports whether the id of a deleted run can go at the time now. The id stays while a fork reads the run, while
// the run has an open child, and while a thread with the same id has runs.
func Forgettable(s *State, id event.RunID, now event.Time) (stored.NameEntry, bool, error) {
	n, err := s.FindName(id)
	if errors.Is(err, event.ErrRunNotFound) {
		return n, false, nil
	}
	// Sources counts the forks of a log, and CountCalled the open children of a run.
	if !n.Deleted || s.Active.Meta.ForgetsAt(n.DeletedAt) > now || s.Sources[n.SID] > 0 || s.OpenRuns.CountCalled(id) > 0 {
		return n, false, err
	}
	t, err := s.FindThread(event.ThreadID(id))
	return n, t.Live == 0 && err == nil, err
}

// MayBeCalledAgain reports whether a host can still repeat the call that has created a deleted child run. Its id must then stay in
// use. Otherwise the repeated call would create the child again, and it would run a second time.
func MayBeCalledAgain(s *State, id event.RunID, child stored.StreamID) (bool, error) {
	if !childrun.IsCallThread(event.ThreadID(id)) {
		return false, nil
	}
	// The call can be repeated by each unfinished run in the caller's thread: one that is open, or waits for a decision.
	thread := childrun.CallerThread(event.ThreadID(id))
	// The check for retention can list these runs. It needs the thread's interrupts, and the time to tell which are still open.
	callers, err := retentionCheck{state: s, interrupts: s.LoadInterrupts, timeOfDay: s.ClockLocked().TimeOfDay()}.unfinished(thread)
	if err != nil {
		return false, err
	}
	// If the newest run that a host has seen there has failed, a retry of it can make the call too.
	last, err := lastTurn(s, thread)
	if last != nil && last.Failed() {
		callers = append(callers, last)
	}
	// Only a run whose work began before the child was created can have made the call.
	for _, r := range callers {
		if before, err := BeganBefore(s, r.Work(), child); before || err != nil {
			return true, err
		}
	}
	return false, err
}

// lastTurn returns the newest run of a thread that a host has seen, or nil if that run is deleted.
func lastTurn(s *State, thread event.ThreadID) (*stored.Run, error) {
	t, err := s.FindThread(thread)
	// Stop at a deleted run, for which findAt returns nil. Give up after maxScannedRuns positions, and return nil.
	for n := t.Next; n > t.First && t.Next-n <= maxScannedRuns; n-- {
		if r, err := findAt(s, thread, n-1); r == nil || !IsUnclaimedMessage(r) && !r.Dispatch.QueuedOrSkipped() {
			return r, err
		}
	}
	return nil, err
}

// BeganBefore reports whether the first run of a work is older than another run. If that first run is forgotten, it counts as
// older.
func BeganBefore(s *State, work event.RunID, other stored.StreamID) (bool, error) {
	began, err := s.FindName(work)
	if errors.Is(err, event.ErrRunNotFound) {
		// No run has this id. The first run can have been forgotten only if the cluster has ever forgotten an id.
		return hasForgotten(s), nil
	}
	return began.SID.Order() < other.Order(), err
}

// FindCaller returns the run that has called a child, or nil if it is deleted.
func FindCaller(s *State, child *stored.Run) (*stored.Run, error) {
	r, err := findNamed(s, child.Caller())
	// The caller's id was forgotten, and a run of another thread has it now.
	if r != nil && hasForgotten(s) && r.Thread != childrun.CallerThread(child.Thread) {
		return nil, nil
	}
	return r, err
}

// findNamed returns a run that the state names, or nil if it is deleted or forgotten.
func findNamed(s *State, id event.RunID) (*stored.Run, error) {
	r, err := s.FindRun(id)
	if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
		return nil, nil
	}
	return r, err
}

// hasForgotten reports whether the cluster has ever forgotten an id. The cycle is 0 until it first does.
func hasForgotten(s *State) bool { return s.Active.Meta.Forgetting.Cycle > 0 }

// MayHaveForgotten reports whether a run that was created after the time since can have been deleted and forgotten by now.
func MayHaveForgotten(s *State, since event.Time) bool {
	m := &s.Active.Meta
	// That needs two things. A cycle must have begun since then, because the cluster never forgets a run in the cycle in which it
	// was deleted: it begins a new one. And ForgetAfterMs, the time for which a deleted id stays in use, must have passed.
	return hasForgotten(s) && m.Forgetting.CycleBegan >= since && since+event.Time(stored.OrZero(m.Retention.ForgetAfterMs)) <= m.Now
}
