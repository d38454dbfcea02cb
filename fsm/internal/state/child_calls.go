package state

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A call is a run's request for a child run. It can span several runs, because the child can be resumed and retried.
// This file finds the run that decides the call's result. It also says what follows from a run that did not succeed: whether its
// cleanup has begun, and whether the interrupts that it resumed open again.
//
// Each call has its own thread, and the first child has that thread's id. A run with the status waiting has ended with an interrupt.
// The runs of a call have a Dispatch.Caller: the run that has made the call. Dispatch.Stop says why the cluster has stopped a run
// or has closed its interrupts, for example after a timeout.

// FindCall returns the run that decides the call with that thread. This is the child or, after an interrupt, the run that
// resumes it, or the retry of such a run. ended says whether the call has ended. If that run is deleted or was never created,
// r is nil and the call has ended. Apply and readers use it, so that they agree.
func FindCall(s *State, thread event.ThreadID) (r *stored.Run, ended bool, err error) {
	r, err = s.FindRun(event.RunID(thread))
	switch {
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted):
		return nil, true, nil
	case err != nil:
		return nil, false, err
	case r.Thread != thread || r.Dispatch.OrZero().Caller == "": // somebody has chosen the same id
		return nil, true, nil
	}
	return followCall(s, r)
}

// followCall goes from the child r through the runs that resume or retry it. Its results are those of [FindCall].
func followCall(s *State, r *stored.Run) (_ *stored.Run, ended bool, err error) {
	for {
		// r has ended with an interrupt. Go on with the run that has resumed it, if there is one.
		if r.Status == event.StatusWaiting {
			if r, ended, err = findResumingRun(s, r); r == nil || err != nil {
				return r, ended, err
			}
		}
		// If r has resumed an interrupt and did not succeed, the interrupt has opened again. From LevelEndings on, the call
		// follows a later run that resumes it once more. Without a later run, findResumingRun returns r itself.
		if ReopensInterrupts(r) && s.Roster.Load().Level >= event.LevelEndings {
			next, _, err := findResumingRun(s, r)
			if next == nil || err != nil {
				return nil, true, err
			}
			if next.SID != r.SID {
				r = next
				continue
			}
		}
		// A run that has not failed decides the call. The call ends with that run, unless the run has ended with an interrupt
		// that the cluster has not closed (StopNone).
		if !r.Failed() {
			return r, r.Ended() && (r.Status != event.StatusWaiting || r.Dispatch.Stop != event.StopNone), nil
		}
		// The failure is the call's result, unless the next run of the thread retries r.
		next, _, err := FindNext(s, r)
		if next == nil || !next.Retries(r) {
			return r, true, err
		}
		r = next
	}
}

// findResumingRun follows a call from r through the later runs of its thread, as long as each ends with an interrupt. It returns
// one of these:
//   - The first run that has not ended with an interrupt. ended says whether this run is over.
//   - Otherwise the last run of the call, which can be r, and false.
//   - nil and true, if a deleted run has resumed the interrupt of that last run.
func findResumingRun(s *State, r *stored.Run) (_ *stored.Run, ended bool, err error) {
	t, err := s.FindThread(r.Thread)
	deleted := false // a run after r is deleted
	for n := r.Ordinal + 1; n < t.Next && err == nil; n++ {
		var p stored.Placed
		if p, err = s.FindPosition(stored.Place{Thread: stored.FingerprintOf(r.Thread), Ordinal: n}); err != nil || p.Gone() {
			deleted = true
			continue
		}
		var next *stored.Run
		// Skip runs that are no part of the call: those without a caller, such as a user's message in the child's thread, and those
		// that are queued or were skipped (Unheard).
		if next, err = s.RunOf(p.SID); err != nil || next.Dispatch.OrZero().Caller == "" || next.Dispatch.Unheard() {
			continue
		}
		if r, deleted = next, false; r.Status != event.StatusWaiting {
			return r, r.Ended(), nil
		}
	}
	// A run after r is deleted. If r has no pending interrupt, the deleted run has resumed it, and the call has ended without a
	// run. Otherwise the deleted run was no part of the call.
	if deleted && err == nil {
		if isPending, err := s.hasPendingInterrupt(r, s.LoadInterrupts); !isPending {
			return nil, true, err
		}
	}
	return r, false, err
}

// CleanedUp reports whether the cleanup of a run that did not succeed has begun: a host has got one of its deferred children.
// These are children that start only after the run's end, for example to undo its effects. The results of the run's steps can
// then describe things that are gone. Apply and readers use it, so that they agree.
func CleanedUp(s *State, r *stored.Run) bool {
	// Cleanups is the number of deferred children that the run's end has made ready. If fewer still wait, a host has got one.
	cleanups := r.Dispatch.OrZero().Cleanups
	return cleanups > 0 && cleanups > len(s.OpenRuns.UnstartedCleanups(r.ID))
}

// ReopensInterrupts reports whether a run has resumed interrupts, which Answers counts, and did not succeed. Such interrupts
// usually open again.
func ReopensInterrupts(r *stored.Run) bool {
	return r.Answers > 0 && (r.Status == event.StatusFailed || r.Status == event.StatusCancelled || r.Status == event.StatusLost)
}
