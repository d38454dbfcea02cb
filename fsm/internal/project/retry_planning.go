package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection/continuation"
)

// A retry is a new run that continues a failed one. If A fails, and its retry B fails too, the next retry continues the "chain" A, B.
// Package continuation decides from the chain's events which steps run again. This file plans the retry with it, and adds the checks
// that need the state: the later runs of the thread, cleanups, and children.

// RetryReader reads what failed runs have left for their retries. It can be called from any goroutine.
type RetryReader struct {
	state       *state.State
	projections *ProjectionReader
}

// NewRetryReader returns a reader of the same state as projections.
func NewRetryReader(projections *ProjectionReader) RetryReader {
	return RetryReader{projections.state, projections}
}

// PlanRetry plans a retry of the run failed, and returns what the retry's RUN_STARTED needs. id is the run id of the retry, and
// note has its options. If there can be no retry, the error is an *[event.NotRetryable]. Apply checks the thread again.
func (rd *RetryReader) PlanRetry(ctx context.Context, failed, id event.RunID, note retries.Note) (retries.Plan, error) {
	draft := retryDraft{id: id, note: note}
	err := rd.withChain(ctx, failed, func(log *earlierLog, chain []*continuation.Run) error { return rd.fillDraft(&draft, log, chain) })
	plan := draft.plan
	if err != nil {
		return plan, err
	}
	// A retry is useless if a failed step would only get the same failure from its child again.
	children := &childPlans{reader: rd, note: draft.note, byChild: map[event.RunID]childPlan{}}
	for _, cause := range draft.causes {
		if err := rd.checkChild(ctx, cause.thread, cause.step, children); err != nil {
			return plan, err
		}
	}
	// Doubts are the steps whose outcome the retry keeps, although that is only a guess. Add those whose children stay failed.
	stayFailed, err := children.remainingFailures(ctx, draft.failedCalls, plan.Doubts)
	plan.Existing = draft.existing
	plan.Passed, plan.Doubts.Failed = draft.passed, append(plan.Doubts.Failed, stayFailed...)
	return plan, err
}

// retryDraft is the plan of a retry before its children are checked.
type retryDraft struct {
	id   event.RunID
	note retries.Note

	plan        retries.Plan
	existing    event.RunID   // the retry that the failed run has already
	passed      []event.RunID // the later runs of the thread that the retry bypasses
	causes      []awaitedCall // the steps in which the run has failed. Their children can prevent the retry
	failedCalls []failedCall  // the steps whose children have failed
}

// fillDraft plans the retry from the chain, whose oldest run comes first. log reads the heads and events of these runs.
func (rd *RetryReader) fillDraft(d *retryDraft, log *earlierLog, chain []*continuation.Run) error {
	failed := log.head(chain[len(chain)-1])
	after, cleanedUp, err := rd.sinceFailure(failed, d.note)
	if err != nil {
		return err
	}
	if err := rd.checkLaterRuns(log, chain, after, d.note); err != nil {
		return err
	}
	d.passed = after.Passed
	// If the failed run has a retry already, Apply returns that run. So the refusals that force overrides do not apply.
	hasRetry := after.Retry != nil
	if hasRetry {
		d.existing = after.Retry.ID
	}
	d.note.Forced = d.note.Forced || hasRetry
	if d.note.From != "" { // the request names a step that runs again, with all later ones
		d.plan, err = rd.planFromStep(log, chain, d.id, d.note, cleanedUp)
		// No retry from this step is possible, so the existing retry is from another step, and counts as a later turn.
		if hasRetry && errors.Is(err, event.ErrNotRetryable) {
			return &event.NotRetryable{Reason: event.RetryMovedOn}
		}
		return err
	}
	if cleanedUp && !d.note.Forced {
		return &event.NotRetryable{Reason: event.RetryCleanedUp}
	}
	var causes []string
	if d.plan, causes, err = continuation.PlanRetry(log, chain, d.id, d.note); err != nil {
		return err
	}
	if !d.note.Forced { // force overrides all that the children of the causes could object
		if d.causes, err = rd.awaitedCalls(log, chain[0], causes); err != nil {
			return err
		}
	}
	// A failed child matters for the steps that the retry leaves without an outcome, and for those that run again or go on.
	d.failedCalls, err = rd.failedCalls(log, chain[0], slices.Concat(d.plan.Doubts.Open, d.plan.Continued))
	return err
}

// sinceFailure returns what has happened in the thread after a run has failed. cleanedUp says that a host has begun a cleanup: a
// child that the run had deferred until its failure, and that can undo what the steps have done.
func (rd *RetryReader) sinceFailure(failed *stored.Run, note retries.Note) (after state.AfterFailure, cleanedUp bool, err error) {
	assumeIdle := func(event.RunID) bool { return note.MayPass } // MayPass allows a bypass. checkLaterRuns verifies the idleness
	err = rd.state.Lookup(func() (err error) {
		after, err = state.FindAfterFailure(rd.state, failed, rd.state.Roster.Load().Level, assumeIdle)
		cleanedUp = state.CleanedUp(rd.state, failed)
		return err
	})
	return after, cleanedUp, err
}

// checkLaterRuns refuses the retry if another turn has begun after the failed run. Only a forced retry can bypass ("pass") later
// runs, if these have done nothing.
func (rd *RetryReader) checkLaterRuns(log *earlierLog, chain []*continuation.Run, after state.AfterFailure, note retries.Note) error {
	switch {
	case len(after.Passed) > retries.MaxPassedRuns:
		return &event.NotRetryable{Reason: event.RetryMovedOn, Limit: retries.MaxPassedRuns}
	case after.MovedOn:
		return &event.NotRetryable{Reason: event.RetryMovedOn}
	case after.Passed != nil:
		return rd.checkPassing(log, chain, after.Passed, note)
	}
	return nil
}
