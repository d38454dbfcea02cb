package steptree

import "github.com/runlog/runlog/event"

// status returns the status of a step. If the step has no outcome, it depends on the status of the run, which is in b.run. The
// parameter run only serves to look up child runs.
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
	waits, err := s.waits(run)
	if err != nil {
		return "", err
	}
	switch {
	case waits && !b.run.Ended:
		return event.StepWaiting, nil // a wait goes on without a host
	case waits && b.run.Status != event.StatusLost:
		return event.StepCancelled, nil // the agent has ended without the wait's result. In a lost run, the step is cut off
	case b.lacksHost(s):
		return event.StepCutOff, nil
	}
	return event.StepRunning, nil
}

// waits reports whether a step waits for its next attempt, for a time, or for a child run. Only a step without inner steps is
// checked for a child run.
func (s *step) waits(run Run) (bool, error) {
	if s.awaitsRetry || s.Until != 0 {
		return true, nil
	}
	if hasInnerSteps := s.children != 0; hasInnerSteps {
		return false, nil
	}
	return run.HasChild(s.Name)
}

// lacksHost reports whether no host works on the last attempt of a step: the run has ended, another host has got it, or the lease has
// expired or is released.
func (b *Builder) lacksHost(s *step) bool {
	lease := b.run.Lease
	return b.run.Ended || s.Attempts[len(s.Attempts)-1].Epoch != b.run.Epoch || lease != nil && lease.State != event.LeaseStateHeld
}
