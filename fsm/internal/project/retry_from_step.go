package project

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/projection/continuation"
)

// A retry can go back to a step that has finished. If a run has finished "search", "model" and "mail", a retry from "model" keeps
// the result of "search", and runs the other two again.

// planFromStep plans a retry that goes back to the step note.From. chain has the failed run and those that it has retried, the
// oldest first. cleanedUp says that a deferred child has started after the failure, and may have undone what the kept steps have done.
func (rd *RetryReader) planFromStep(log *earlierLog, chain []*continuation.Run, id event.RunID, note retries.Note, cleanedUp bool) (retries.Plan, error) {
	plan, cut, err := continuation.PlanCut(log, chain, id, note) // cut.Steps run again
	if err != nil {
		return plan, err
	}
	if err := rd.checkNoChildren(log, chain[0], cut.Steps); err != nil {
		return plan, err
	}
	// The refusals that force overrides come last, so that a user is offered force only if it helps.
	again := event.FirstSteps(cut.Steps)
	switch {
	case note.Forced:
		return plan, nil
	case cleanedUp:
		return plan, &event.NotRetryable{Reason: event.RetryCleanedUp, Again: again}
	case cut.LaterStep != "": // that step could repeat an effect
		return plan, &event.NotRetryable{Reason: event.RetryLaterStep, Step: cut.LaterStep, Again: again}
	}
	return plan, nil
}

// checkNoChildren refuses to run a step again that has called a child. The step's key is the same as before, so it would find that
// old child instead of creating a new one.
func (rd *RetryReader) checkNoChildren(log *earlierLog, first *continuation.Run, steps []string) error {
	calls, err := rd.callsOf(log, first, steps)
	if err != nil {
		return err
	}
	for i, call := range calls {
		made, err := rd.wasMade(call, log.head(first).Thread)
		if err != nil {
			return err
		}
		if made {
			return &event.NotRetryable{Reason: event.RetryCannotUndo, Step: steps[i]}
		}
	}
	return nil
}
