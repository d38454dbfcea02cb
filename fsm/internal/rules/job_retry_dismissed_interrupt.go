package rules

import (
	"slices"

	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A retry can repeat a decision on an interrupt that the cluster has cancelled ("dismissed") in the meantime:
//
//  1. Run A resumes the interrupt with a decision, and fails. So the interrupt opens again.
//  2. The queued run B of a user's message gets its turn, which cancels the interrupt: see [dismissInterrupts].
//  3. A retry of A repeats A's decision.
//
// That is allowed if no host has got B, or if B has done nothing and the retry is forced to bypass ("pass") it.

// overridesDismissal reports whether the retry r may repeat its decision on i. started is the event with that decision.
func overridesDismissal(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt) (bool, error) {
	dismisser, gone, err := existingRun(tx, i.ResumingRun) // the run B
	if gone != nil || err != nil || dismisser.Thread != r.Thread {
		return false, err
	}
	if state.IsUnclaimedMessage(dismisser) {
		return true, nil
	}
	// Only the first event of a retry can list the runs that it passes.
	if isFirstEvent := r.Tail == 0; !isFirstEvent || !slices.Contains(retries.PassedBy(started), dismisser.ID) {
		return false, nil
	}
	// Runs with earlier decisions on the interrupt may have run their tools, and only their records show that. But retention was
	// free to delete these runs while the interrupt was cancelled.
	return hasAllRunsAfter(tx, i.RaisedBy)
}

// hasAllRunsAfter reports whether no run is deleted between the interrupted run and the end of its thread.
func hasAllRunsAfter(tx *transaction, interrupted stored.StreamID) (bool, error) {
	next, err := tx.state.RunOf(interrupted)
	deleted := false
	for next != nil && !deleted && err == nil {
		next, deleted, err = state.FindNext(tx.state, next)
	}
	return !deleted, err
}
