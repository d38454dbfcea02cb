package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A failed run can be retried only while its thread has not moved on, which means that no later turn of the conversation has
// begun. This file finds out what has happened after the run.
//
// A forced retry can "pass" later runs that have ended without doing anything: it continues as if they did not exist.
//
// A run's Ordinal is its position in the thread. First is the run with which its chain of retries began, or "" if it is no retry.
// A run is "skipped" if it has ended before its turn, and "unheard" if it is skipped or still queued.

// AfterFailure is what has happened in a thread after a failed run.
type AfterFailure struct {
	Retry   *stored.Run   // of the failed run
	MovedOn bool          // another turn has begun
	Waiting *stored.Run   // the oldest open run that no host has seen
	Behind  bool          // the retry of an earlier turn is open
	Passed  []event.RunID // the later runs that a new retry passes
}

// FindAfterFailure checks the runs whose turn comes after a failed run. Apply and readers use it, so that they agree. isIdle says
// which runs a new retry may pass, unless their heads show that they have done something. It can be nil.
func FindAfterFailure(s *State, failed *stored.Run, level event.Level, isIdle func(event.RunID) bool) (after AfterFailure, err error) {
	// A retry has the turn of the first run of its chain, so the search begins after that run.
	first := failed
	after.MovedOn = failed.Dispatch.Passed()
	if level >= event.LevelEndings {
		if first, err = findFirst(s, failed); err != nil {
			return after, err
		}
	}
	t, err := s.FindThread(failed.Thread)
	deleted := false
	busyUntil := first.EndedAt // a run that began before this time has waited for its turn
	for n := first.Ordinal + 1; n < t.Next && err == nil && !after.MovedOn; n++ {
		var r, firstOfRun *stored.Run
		if r, err = findAt(s, failed.Thread, n); r == nil || err != nil {
			// r is deleted. That matters only if it came after the failed run.
			deleted = deleted || n > failed.Ordinal
			continue
		}
		// A message that no host has got is not a new turn if it only waited behind the failed run. It is one if it was sent
		// after the earlier runs had ended, unless it is a retry, is queued or was skipped.
		isNewTurn := !IsUnclaimedMessage(r) || r.First() == "" && r.StartedAt >= busyUntil && !r.Dispatch.Unheard()
		switch firstOfRun, err = findFirst(s, r); {
		case err != nil, r.Dispatch.OrZero().Turn == event.TurnSkipped:
			continue
		// An earlier retry has passed r, so r does not count.
		case r.Dispatch.Passed():
		case r.Retries(failed) && after.Retry == nil:
			after.Retry = r
		// The older rule: any other later run moves the thread on.
		case level < event.LevelEndings:
			after.MovedOn = true
		// r is in the same chain of retries. It matters only if it is newer than the failed run.
		case firstOfRun.Ordinal == first.Ordinal:
			after.MovedOn = n > failed.Ordinal
		// r retries an earlier turn.
		case firstOfRun.Ordinal < first.Ordinal:
			after.Behind = after.Behind || !r.Ended()
		// r has done nothing, so the retry can pass it. After one passed run, it also passes idle runs that are no new turn.
		case (isNewTurn || after.Passed != nil) && isIdle != nil && mayBeIdle(r) && isIdle(r.ID):
			after.Passed = append(after.Passed, r.ID)
			after.MovedOn = len(after.Passed) > event.MaxPassedRuns
		case isNewTurn:
			after.MovedOn = true
		// r is a message that has only waited behind the failed run. It will run after the retry.
		case !r.Ended() && after.Waiting == nil:
			after.Waiting = r
		}
		busyUntil = max(busyUntil, r.EndedAt)
	}
	// A deleted later run may have been a retry. A new retry would not know the steps that it has finished.
	after.MovedOn = after.MovedOn || deleted && after.Retry == nil
	// A retry exists, but later runs would have to be passed as well. So the thread has gone on.
	after.MovedOn = after.MovedOn || after.Passed != nil && after.Retry != nil
	return after, err
}

// mayBeIdle reports whether a run has ended without a call, an interrupt or a decision.
func mayBeIdle(r *stored.Run) bool {
	return r.Ended() && r.Status != event.StatusWaiting && r.Answers == 0 && r.Dispatch.OrZero().NewestChild == 0
}

// IsUnclaimedMessage reports whether a run is a plain message that no host has got.
func IsUnclaimedMessage(r *stored.Run) bool {
	// The run has only its RUN_STARTED, and perhaps the terminal event with which it was lost or cancelled.
	untouched := r.Tail == 1 && !r.Ended() || r.Tail == 2 && (r.Status == event.StatusLost || r.Status == event.StatusCancelled)
	// It never had a lease, resumes no interrupt, and has no parent, unless it is a retry of that parent.
	return untouched && r.Epoch == 0 && r.Answers == 0 && r.Parent == r.RetryOf()
}

// findFirst returns the run with which a chain of retries began. If that run is deleted, it returns r.
func findFirst(s *State, r *stored.Run) (*stored.Run, error) {
	if r.First() == "" {
		return r, nil
	}
	first, err := findNamed(s, r.First())
	if err == nil && (first == nil || first.SID.Order() > r.SID.Order()) { // a later run can have a forgotten id
		return r, nil
	}
	return first, err
}

// findAt returns the run at a position of a thread, or nil if it is deleted.
func findAt(s *State, thread event.ThreadID, n event.Ordinal) (*stored.Run, error) {
	p, err := s.FindPosition(stored.Place{Thread: stored.FingerprintOf(thread), Ordinal: n})
	if err != nil || p.Gone() {
		return nil, err
	}
	return s.RunOf(p.SID)
}

// FindNext returns the run after r in its thread, or nil. Skipped and passed runs do not count. deleted says that the search has
// crossed the position of a deleted run.
func FindNext(s *State, r *stored.Run) (_ *stored.Run, deleted bool, err error) {
	t, err := s.FindThread(r.Thread)
	for n := r.Ordinal + 1; n < t.Next && err == nil; n++ {
		var next *stored.Run
		if next, err = findAt(s, r.Thread, n); next == nil {
			deleted = true
		} else if err == nil && next.Dispatch.OrZero().Turn != event.TurnSkipped && !next.Dispatch.Passed() {
			return next, deleted, nil
		}
	}
	return nil, deleted, err
}
