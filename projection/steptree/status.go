package steptree

import "github.com/runlog/runlog/event"

// status returns the status of a step. If the step has no outcome, it depends on the run.
func (b *Builder) status(s *step, run Run) (event.StepStatus, error) {
	switch {
	case s.Status != "":
		return s.Status, nil
	case b.run.Status == event.StatusCancelled:
		return event.StepCancelled, nil
	// An attempt has failed, and the run has ended before the next one.
	case b.run.Ended && s.awaitsRetry:
		return event.StepFailed, nil
	}
	// A step waits for its next attempt, for a time (Until), or for a child run. s.children counts inner steps, and not child runs.
	// Only a step without inner steps is checked for a child run.
	waits := s.awaitsRetry || s.Until != 0
	if !waits && s.children == 0 {
		var err error
		if waits, err = run.HasChild(s.Name); err != nil {
			return "", err
		}
	}
	lease := b.run.Lease
	switch {
	case waits && !b.run.Ended:
		return event.StepWaiting, nil // a wait goes on without a host
	case waits && b.run.Status != event.StatusLost:
		return event.StepCancelled, nil // the agent has ended without its result
	// No host works on the last attempt: the run has ended, another host has got it, or the lease has expired or is released.
	case b.run.Ended || s.Attempts[len(s.Attempts)-1].Epoch != b.run.Epoch || lease != nil && lease.State != event.LeaseStateHeld:
		return event.StepCutOff, nil
	}
	return event.StepRunning, nil
}
