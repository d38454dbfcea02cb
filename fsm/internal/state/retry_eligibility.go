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
// A queued run waits until the earlier runs of its thread have ended. It is "skipped" if it ends without getting its turn, for
// example by a cancel. A run is "unheard" if it is queued or skipped: no agent has seen its messages.

// AfterFailure is what has happened in a thread after a failed run.
type AfterFailure struct {
	Retry   *stored.Run   // of the failed run
	MovedOn bool          // another turn has begun
	Waiting *stored.Run   // the oldest open run that no host has seen
	Behind  bool          // the retry of an earlier turn is open
	Passed  []event.RunID // the later runs that a new retry passes
}

// FindAfterFailure checks the runs whose turn comes after a failed run. Apply and readers use it, so that they agree.
//
// isIdle reports whether a later run has done nothing, so that the new retry may pass it. It is asked only about runs for which
// [mayBeIdle] is true. If it is nil, no run is passed.
func FindAfterFailure(s *State, failed *stored.Run, level event.Level, isIdle func(event.RunID) bool) (AfterFailure, error) {
	search := laterRunSearch{failed: failed, first: failed, level: level}
	// The retry of an earlier run has passed the failed run itself, so the thread has continued without it.
	search.MovedOn = failed.Dispatch.Passed()
	if level >= event.LevelEndings {
		var err error
		if search.first, err = findFirst(s, failed); err != nil {
			return search.AfterFailure, err
		}
	}
	thread, err := s.FindThread(failed.Thread)
	search.busyUntil = search.first.EndedAt
	// A retry has the turn of the first run of its chain, so the search begins after that run.
	for n := search.first.Ordinal + 1; n < thread.Next && err == nil && !search.MovedOn; n++ {
		err = search.visit(s, n, isIdle)
	}
	return search.result(), err
}

// laterRunSearch has what [FindAfterFailure] has found so far.
type laterRunSearch struct {
	AfterFailure
	failed     *stored.Run
	first      *stored.Run // the first run in the chain of retries of failed
	level      event.Level
	busyUntil  event.Time // the latest end of the runs so far. A run that began before it has waited for its turn
	hasDeleted bool       // a run after the failed one is deleted
}

// visit reads the run at position n of the thread.
func (l *laterRunSearch) visit(s *State, n event.Ordinal, isIdle func(event.RunID) bool) error {
	isAfterFailed := n > l.failed.Ordinal
	r, err := findAt(s, l.failed.Thread, n)
	if r == nil || err != nil {
		l.hasDeleted = l.hasDeleted || isAfterFailed
		return err
	}
	firstOfRun, err := findFirst(s, r)
	if err != nil || r.Dispatch.OrZero().Turn == event.TurnSkipped {
		return err
	}
	switch {
	// An earlier retry has passed r, so r does not count.
	case r.Dispatch.Passed():
	case r.Retries(l.failed) && l.Retry == nil:
		l.Retry = r
	// Below LevelEndings, chains of retries do not count: each later run except the retry above moves the thread on.
	case l.level < event.LevelEndings:
		l.MovedOn = true
	// r is in the same chain of retries. Up to the failed run, it is an attempt of this turn. After it, it is a further retry,
	// so the failed run is not the one to continue.
	case firstOfRun.Ordinal == l.first.Ordinal:
		l.MovedOn = isAfterFailed
	// r retries an earlier turn.
	case firstOfRun.Ordinal < l.first.Ordinal:
		l.Behind = l.Behind || !r.Ended()
	default:
		l.addLaterMessage(r, isIdle)
	}
	l.busyUntil = max(l.busyUntil, r.EndedAt)
	return nil
}

// addLaterMessage handles a run whose chain of retries began after that of the failed run.
func (l *laterRunSearch) addLaterMessage(r *stored.Run, isIdle func(event.RunID) bool) {
	isNewTurn := l.isNewTurn(r)
	switch {
	// r has done nothing, so the retry can pass it. An idle run that is no new turn needs no passing, and is passed only if
	// a run before it was.
	case (isNewTurn || l.Passed != nil) && isIdle != nil && mayBeIdle(r) && isIdle(r.ID):
		l.Passed = append(l.Passed, r.ID)
		l.MovedOn = len(l.Passed) > event.MaxPassedRuns
	case isNewTurn:
		l.MovedOn = true
	// r has only waited behind the failed run. It will run after the retry.
	case !r.Ended() && l.Waiting == nil:
		l.Waiting = r
	}
}

// isNewTurn reports whether r begins a new turn. Each run does, except for a message that no host has got yet. Such a message
// is a new turn only if it was sent after the earlier runs had ended, and is neither a retry nor unheard.
func (l *laterRunSearch) isNewTurn(r *stored.Run) bool {
	if !IsUnclaimedMessage(r) {
		return true
	}
	return r.First() == "" && r.StartedAt >= l.busyUntil && !r.Dispatch.Unheard()
}

func (l *laterRunSearch) result() AfterFailure {
	after := l.AfterFailure
	// A deleted later run may have been a retry. A new retry would not know the steps that it has finished.
	mayLackRetry := l.hasDeleted && after.Retry == nil
	// A retry of the failed run exists already, and there are idle runs that it has not passed. That counts as moved on, too.
	hasRunsBesideRetry := after.Passed != nil && after.Retry != nil
	after.MovedOn = after.MovedOn || mayLackRetry || hasRunsBesideRetry
	return after
}

// mayBeIdle reports whether a run has ended, and its stored head shows no work: it has raised no interrupt (StatusWaiting),
// resumed none (Answers), and called no child (NewestChild).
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
	// findNamed looks a run up by its id. It returns nil for a deleted or forgotten one.
	first, err := findNamed(s, r.First())
	// SID.Order is the order of creation. If first is newer than r, the real first run was forgotten, and its id used again.
	if err == nil && (first == nil || first.SID.Order() > r.SID.Order()) {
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
