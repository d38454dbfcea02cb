package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// What follows from a run that has failed, was cancelled or is lost. Apply and readers both use this, so that they agree.

// ReopensInterrupts reports whether a run has resumed interrupts, which Resumes counts, and did not succeed. Such interrupts
// usually open again.
func ReopensInterrupts(r *stored.Run) bool {
	return r.Resumes > 0 && (r.Status == event.StatusFailed || r.Status == event.StatusCancelled || r.Status == event.StatusLost)
}

// CleanedUp reports whether the cleanup of a run that did not succeed has begun: a host has got one of its deferred children.
// These are children that start only after the run's end, for example to undo its effects. The results of the run's steps can
// then describe things that are gone.
func CleanedUp(s *State, r *stored.Run) bool {
	// Cleanups is the number of deferred children that the run's end has made ready. If fewer still wait, a host has got one.
	cleanups := r.Dispatch.OrZero().Cleanups
	return cleanups > 0 && cleanups > len(s.OpenRuns.UnstartedCleanups(r.ID))
}
