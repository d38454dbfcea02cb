package state

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A call is a run's request for a child run. It has a thread of its own, and can span several runs of that thread:
//
//	run 1   the child, which has the id of the thread. It ends with an interrupt: its status is waiting
//	run 2   resumes that interrupt, and fails
//	run 3   retries run 2, and completes
//
// The caller gets the result of run 3. This file finds that run. Apply and readers both use it, so that they agree.

// FindCall returns the run that decides the call with that thread, and whether the call has ended. If that run is deleted or was
// never created, r is nil and the call has ended.
func FindCall(s *State, thread event.ThreadID) (r *stored.Run, ended bool, err error) {
	r, err = s.FindRun(event.RunID(thread))
	switch {
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted):
		return nil, true, nil
	case err != nil:
		return nil, false, err
	case r.Thread != thread || !hasCallerRun(r): // somebody has chosen the same id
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
		if ReopensInterrupts(r) && s.Roster.Load().Level >= command.LevelEndings {
			next, _, err := findResumingRun(s, r)
			if next == nil || err != nil {
				return nil, true, err
			}
			if next.SID != r.SID {
				r = next
				continue
			}
		}
		if !r.Failed() {
			return r, endsCall(r), nil
		}
		// The failure is the call's result, unless the next run of the thread retries r.
		next, _, err := FindNext(s, r)
		if next == nil || !next.Retries(r) {
			return r, true, err
		}
		r = next
	}
}

// endsCall reports whether the call is over, given that r is its last run.
func endsCall(r *stored.Run) bool {
	if !r.Ended() {
		return false
	}
	// After an interrupt, the call waits for a decision, unless the cluster has closed the interrupt, as it does after a timeout.
	return r.Status != event.StatusWaiting || r.Dispatch.Stop != event.StopNone
}

func hasCallerRun(r *stored.Run) bool { return r.Dispatch.OrZero().Caller != "" }

// IsDeferredChild reports whether r is a child that starts only after its caller has ended. No run waits for it.
func IsDeferredChild(r *stored.Run) bool { return r.Dispatch != nil && r.Dispatch.DeferOn != 0 }

// findResumingRun follows a call from r through the later runs of its thread, as long as each ends with an interrupt. It returns
// one of these:
//   - The first run that has not ended with an interrupt. ended says whether this run is over.
//   - Otherwise the last run of the call, which can be r, and false.
//   - nil and true, if a deleted run has resumed the interrupt of that last run.
func findResumingRun(s *State, r *stored.Run) (_ *stored.Run, ended bool, err error) {
	t, err := s.FindThread(r.Thread)
	deleted := false // a run after r is deleted
	for n := r.Ordinal + 1; n < t.Next && err == nil; n++ {
		var p stored.Occupant
		if p, err = s.FindPosition(stored.Position{Thread: stored.FingerprintOf(r.Thread), Ordinal: n}); err != nil || p.Gone() {
			deleted = true
			continue
		}
		var next *stored.Run
		if next, err = s.RunOf(p.SID); err != nil {
			break
		}
		// Some runs are no part of the call: a user's message in the child's thread, and a run that has never got its turn.
		if !hasCallerRun(next) || next.Dispatch.QueuedOrSkipped() {
			continue
		}
		r, deleted = next, false
		if r.Status != event.StatusWaiting {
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
