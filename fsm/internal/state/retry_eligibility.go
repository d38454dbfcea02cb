package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/stored"
)

// A failed run can be retried only while its thread has not "moved on", which means that no later turn of the conversation has
// begun. This file finds that out. Say run F has failed, and a later run M of the thread has the user's next message:
//
//	M was sent while F ran, and no host has got it   F can be retried. M waits behind the retry
//	M was sent after F's end, or a host has got it   the thread has moved on
//	the same, but M has ended without any work       a forced retry can "pass" M: it continues as if M did not exist
//
// A run and its retries, a chain, are one turn. It lies at the position (Ordinal) of the chain's first run.

// AfterFailure is what has happened in a thread after a failed run.
type AfterFailure struct {
	Retry   *stored.Run   // the retry of the failed run, if it has one
	MovedOn bool          // another turn has begun
	Waiting *stored.Run   // the oldest open run that no host has seen. A new retry goes before it
	Behind  bool          // the retry of an earlier turn is open. A new retry queues behind it
	Passed  []event.RunID // the later runs that a new retry passes
}

// FindAfterFailure checks the runs whose turn comes after a failed run. Apply and readers use it, so that they agree.
//
// isIdle reports whether a later run has done nothing, so that the new retry may pass it. It is asked only about runs for which
// [mayBeIdle] is true. If it is nil, no run is passed.
func FindAfterFailure(s *State, failed *stored.Run, level event.Level, isIdle func(event.RunID) bool) (AfterFailure, error) {
	search := laterRunSearch{failed: failed, first: failed, level: level,
		// If the retry of an earlier run has passed the failed run itself, the thread has continued without it.
		MovedOn: failed.Dispatch.Passed()}
	if level >= command.LevelEndings {
		var err error
		if search.first, err = findFirst(s, failed); err != nil {
			return search.AfterFailure, err
		}
	}
	thread, err := s.FindThread(failed.Thread)
	search.busyUntil = search.first.EndedAt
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
	busyUntil  event.Time // the latest end of the runs so far. A message from before it was sent while the thread was busy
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
	// A run that was skipped, for example by a cancel while it was queued, has never had its turn, and does not count.
	if err != nil || r.Dispatch.OrZero().Turn == command.TurnSkipped {
		return err
	}
	switch {
	case r.Dispatch.Passed(): // by an earlier retry, so r does not count
	case r.Retries(l.failed) && l.Retry == nil:
		l.Retry = r
	case l.level < command.LevelEndings: // the old rule: each other run moves the thread on
		l.MovedOn = true
	// r is in the failed run's chain. If it came later, the failed run is not the newest attempt, and so not the one to continue.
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
	// Once one run is passed, the idle runs after it are passed, too.
	shouldPass := isNewTurn || l.Passed != nil
	switch {
	case shouldPass && isIdle != nil && mayBeIdle(r) && isIdle(r.ID):
		l.Passed = append(l.Passed, r.ID)
		l.MovedOn = len(l.Passed) > retries.MaxPassedRuns
	case isNewTurn:
		l.MovedOn = true
	// r has only waited behind the failed run. It will run after the retry.
	case !r.Ended() && l.Waiting == nil:
		l.Waiting = r
	}
}

// isNewTurn reports whether r begins a new turn.
func (l *laterRunSearch) isNewTurn(r *stored.Run) bool {
	if !IsUnclaimedMessage(r) {
		return true
	}
	// No host has got the message. It counts only if it was sent to a thread that was not busy, and has got its turn.
	isRetry := r.First() != ""
	return !isRetry && r.StartedAt >= l.busyUntil && !r.Dispatch.QueuedOrSkipped()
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

// mayBeIdle reports whether a run has ended, and its stored head shows no work.
func mayBeIdle(r *stored.Run) bool {
	raisedInterrupt, resumedInterrupt, calledChild := r.Status == event.StatusWaiting, r.Resumes != 0, r.Dispatch.OrZero().NewestChild != 0
	return r.Ended() && !raisedInterrupt && !resumedInterrupt && !calledChild
}

// IsUnclaimedMessage reports whether a run is a plain message that no host has got.
func IsUnclaimedMessage(r *stored.Run) bool {
	// The run has only its RUN_STARTED, and perhaps the terminal event with which it was lost or cancelled.
	untouched := r.Tail == 1 && !r.Ended() || r.Tail == 2 && (r.Status == event.StatusLost || r.Status == event.StatusCancelled)
	// It never had a lease, resumes no interrupt, and has no parent, unless it is a retry of that parent.
	return untouched && r.Epoch == 0 && r.Resumes == 0 && r.Parent == r.RetryOf()
}
