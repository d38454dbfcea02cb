package project

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection/earlier"
)

// A retry is a new run that continues a failed one: it keeps the results of finished steps, and runs the failed work again.
// Package earlier decides this from the events. This file opens the runs for it, checks what only the state knows, and refuses
// retries that cannot work. It uses these words:
//
//   - The chain is a failed run with the failed runs that it has retried, the oldest first.
//   - A call is how a step creates a child run. The id of the child's thread follows from the key of the step.
//   - A cleanup is a deferred child that starts because its caller did not succeed. It can undo what the steps have done.
//   - The thread has moved on if another turn has begun after the failed run.
//   - A forced retry overrides some refusals. With note.MayPass, it can also "pass" later runs of the thread that have done
//     nothing: they then do not count as another turn. after.Passed lists them.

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
func (rd *RetryReader) PlanRetry(ctx context.Context, failed, id event.RunID, note event.RetryNote) (plan event.RetryPlan, err error) {
	// causes are the steps in which the run has failed, and calls has the call that each of them may have made.
	var causes []string
	var calls []event.CallID
	var thread event.ThreadID
	var after state.AfterFailure
	var children []failedCall
	err = rd.withChain(ctx, failed, func(log *earlierLog, chain []*earlier.Run) (err error) {
		last := log.reads[chain[len(chain)-1]].Run
		// First check what has happened in the thread since the failure, and whether a host has begun a cleanup.
		var cleaned bool
		if err = rd.state.Lookup(func() (err error) {
			// The callback says whether a later run has done nothing. If the retry may pass runs, it assumes so for now, and
			// checkPassing checks the runs in after.Passed below.
			after, err = state.FindAfterFailure(rd.state, last, rd.state.Roster.Load().Level, func(event.RunID) bool { return note.MayPass })
			cleaned = state.CleanedUp(rd.state, last)
			return err
		}); err != nil {
			return err
		}
		if len(after.Passed) > event.MaxPassedRuns {
			return &event.NotRetryable{Reason: event.RetryMovedOn, Limit: event.MaxPassedRuns}
		}
		if after.MovedOn {
			return &event.NotRetryable{Reason: event.RetryMovedOn}
		}
		if after.Passed != nil {
			if err := rd.checkPassing(log, chain, after.Passed, note); err != nil {
				return err
			}
		}
		// If the failed run has a retry already, Apply returns that run. So the refusals that force overrides do not apply.
		note.Forced = note.Forced || after.Retry != nil
		if note.From != "" {
			plan, err = rd.planFromStep(log, chain, id, note, cleaned)
			// No retry from this step is possible, so the existing retry is from another step, and counts as a later turn.
			if after.Retry != nil && errors.Is(err, event.ErrNotRetryable) {
				return &event.NotRetryable{Reason: event.RetryMovedOn}
			}
			return err
		}
		if cleaned && !note.Forced {
			return &event.NotRetryable{Reason: event.RetryCleanedUp}
		}
		if plan, causes, err = earlier.PlanRetry(log, chain, id, note); err == nil && !note.Forced {
			thread = last.Thread
			calls, err = rd.callsOf(log, chain[0], causes)
		}
		if err == nil {
			// Find the failed children of two lists of steps. Doubts.Open has steps that the retry leaves without an outcome,
			// although it can only guess that this is right. Continued has the steps that run again or go on.
			children, err = rd.failedCalls(log, chain[0], slices.Concat(plan.Doubts.Open, plan.Continued))
		}
		return err
	})
	// Then check the children. A retry is useless if a failed step would only get the same failure from its child again.
	plans := &childPlans{reader: rd, note: note, byChild: map[event.RunID]childPlan{}}
	for i := 0; i < len(calls) && err == nil; i++ {
		err = rd.checkChild(ctx, calls[i].Thread(thread), causes[i], plans)
	}
	if err != nil {
		return plan, err
	}
	// Add the steps that stay failed because of failed children, so that the plan reports them.
	kept, err := plans.remainingFailures(ctx, children, plan.Doubts)
	plan.Passed, plan.Doubts.Failed = after.Passed, append(plan.Doubts.Failed, kept...)
	return plan, err
}

// planFromStep plans a retry that goes back to the step note.From. The "cut" is the first begin of that step: the steps after
// it run again. planFromStep returns a refusal that force can override only if no other refusal applies.
func (rd *RetryReader) planFromStep(log *earlierLog, chain []*earlier.Run, id event.RunID, note event.RetryNote, cleaned bool) (event.RetryPlan, error) {
	plan, cut, err := earlier.PlanCut(log, chain, id, note)
	if err != nil {
		return plan, err
	}
	calls, err := rd.callsOf(log, chain[0], cut.Steps)
	if err != nil {
		return plan, err
	}
	for i, call := range calls {
		// cut.Steps would run again. If one of them has created a child, its unchanged key would find that old child instead of
		// creating a new one.
		if made, err := rd.wasMade(call, log.reads[chain[0]].Run.Thread); err != nil {
			return plan, err
		} else if made {
			return plan, &event.NotRetryable{Reason: event.RetryCannotUndo, Step: cut.Steps[i]}
		}
	}
	rerunSteps := event.FirstSteps(cut.Steps) // a refusal names the first few of them
	// Force overrides both refusals. The first says that a cleanup may have undone what the kept steps have done. The second
	// says that cut.LaterStep, a step after the cut, could repeat an effect.
	switch {
	case note.Forced:
	case cleaned:
		return plan, &event.NotRetryable{Reason: event.RetryCleanedUp, Again: rerunSteps}
	case cut.LaterStep != "":
		return plan, &event.NotRetryable{Reason: event.RetryLaterStep, Step: cut.LaterStep, Again: rerunSteps}
	}
	return plan, nil
}

// callsOf returns for each step the id of its call of a child. The step need not have made that call. first is the run
// with which the retries began.
func (rd *RetryReader) callsOf(log *earlierLog, first *earlier.Run, steps []string) (calls []event.CallID, err error) {
	if len(steps) == 0 {
		return nil, nil
	}
	continued, err := rd.projections.EarlierSteps(log.ctx, first.ID)
	if err != nil {
		return nil, err
	}
	for _, name := range steps {
		// A step's key contains the id of the run that began the step, which is usually the run first. But if that run has
		// resumed an interrupt, it can have continued a step of an earlier run, under the earlier run's key (earlier.Key).
		//
		// The run's own key is tried before the earlier one. A model can reuse the id of a tool call, and a new step then has the
		// same name as an earlier one, without continuing it.
		call := event.CallOf(event.StepKey(first.ID, name))
		if made, err := rd.wasMade(call, log.reads[first].Run.Thread); err != nil {
			return nil, err
		} else if !made {
			call = event.CallOf(earlier.Key(first.ID, continued.Steps, name))
		}
		calls = append(calls, call)
	}
	return calls, nil
}

// wasMade reports whether a call from that thread has a child, or has had one that is deleted.
func (rd *RetryReader) wasMade(call event.CallID, from event.ThreadID) (bool, error) {
	err := rd.state.Lookup(func() error {
		_, err := rd.state.FindRun(event.RunID(call.Thread(from)))
		return err
	})
	switch {
	case err == nil, errors.Is(err, event.ErrRunDeleted):
		return true, nil
	case errors.Is(err, event.ErrRunNotFound):
		return false, nil
	}
	return false, err
}

// checkChild is for a run that has failed in a step. It refuses the retry if that step has called a child, and would get
// the same failure again.
func (rd *RetryReader) checkChild(ctx context.Context, thread event.ThreadID, step string, plans *childPlans) error {
	var call blockingCall
	err := rd.state.Lookup(func() (err error) {
		call, err = findBlockingCall(rd.state, thread)
		return err
	})
	switch {
	case call.child == "" || err != nil:
		return rd.state.StopIfDamaged(err)
	case call.isFinal:
		return &event.NotRetryable{Reason: event.RetryChild, Step: step, ChildRunID: call.child}
	case call.cleansUp:
		return &event.NotRetryable{Reason: event.RetryCleanedUp, ChildRunID: call.child}
	}
	child := call.child
	// The child has failed, so the retry will retry it, too. That must be possible.
	_, err = plans.of(ctx, child)
	refusal, refused := errors.AsType[*event.NotRetryable](err)
	switch {
	case !refused:
		return err
	case !refusal.Reason.Forceable():
		return &event.NotRetryable{Reason: event.RetryChild, Step: step, ChildRunID: child}
	}
	// Force would override the child's refusal. So the refusal keeps its reason, and names the innermost child that causes it.
	refusal.ChildRunID = cmp.Or(refusal.ChildRunID, child)
	return refusal
}

// blockingCall is a step's call of a child that can prevent a retry.
type blockingCall struct {
	child    event.RunID // empty if the step has no child, or if that still runs or has completed
	isFinal  bool        // the child was deleted, or has an end that no retry changes
	cleansUp bool        // a host can get a cleanup of the child before the retry continues that child
}

// findBlockingCall looks up the call with that thread. The caller holds the state's lock.
func findBlockingCall(s *state.State, thread event.ThreadID) (blockingCall, error) {
	// The first run of a child's thread has the thread's id. If there is no such run, the step has called no child.
	_, err := s.FindRun(event.RunID(thread))
	if errors.Is(err, event.ErrRunNotFound) {
		return blockingCall{}, nil
	}
	if err != nil && !errors.Is(err, event.ErrRunDeleted) {
		return blockingCall{}, err
	}
	// r is the run that decides the call: the child, or a run that resumes or retries it. It is nil if it is deleted.
	r, ended, err := state.FindCall(s, thread)
	if err != nil {
		return blockingCall{}, err
	}
	call := blockingCall{child: event.RunID(thread), isFinal: ended && (r == nil || !r.Failed())}
	if r != nil {
		// The child has failed, and that has made cleanups ready. Or it is still open but has timed out, so it will fail and
		// do the same.
		hasCleanups := r.Failed() && r.Dispatch.Cleanups > 0
		willCleanUp := !r.Ended() && r.Dispatch.TimedOut() && s.OpenRuns.CleansUpAfterFailure(r.ID)
		call.child, call.cleansUp = r.ID, hasCleanups || willCleanUp
	}
	stillRuns := !ended && !call.cleansUp
	completed := r != nil && r.Status == event.StatusCompleted
	if stillRuns || completed {
		return blockingCall{}, nil
	}
	return call, nil
}

// RetriedSteps returns what a retry continues; see [earlier.Retried]. It has the content of step records, so only writers of all
// the returned runs may get it.
func (rd *RetryReader) RetriedSteps(ctx context.Context, retry event.RunID) (steps event.RetriedSteps, runs []event.RunID, err error) {
	err = rd.withRetry(ctx, retry, func(log *earlierLog, chain []*earlier.Run, retry *earlier.Run) (err error) {
		for _, r := range chain {
			runs = append(runs, r.ID)
		}
		steps, err = earlier.Retried(log, chain, retry)
		return err
	})
	return steps, runs, err
}

// OutrunCalls returns the calls whose children a retry does not continue, because their steps have lost a race and the agent
// has continued without them. [earlier.Outrun] decides which these are.
func (rd *RetryReader) OutrunCalls(ctx context.Context, retry event.RunID) (calls []event.CallID, err error) {
	err = rd.withRetry(ctx, retry, func(log *earlierLog, chain []*earlier.Run, retry *earlier.Run) error {
		steps, err := earlier.Outrun(log, chain, retry)
		if err == nil {
			calls, err = rd.callsOf(log, chain[0], steps)
		}
		return err
	})
	return calls, err
}

// withRetry calls use with a retry and the failed runs before it.
func (rd *RetryReader) withRetry(ctx context.Context, id event.RunID, use func(*earlierLog, []*earlier.Run, *earlier.Run) error) error {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return rd.state.StopIfDamaged(err)
	}
	defer s.Close()
	return rd.withChain(ctx, s.Run.RetryOf(), func(log *earlierLog, chain []*earlier.Run) error {
		retry := earlierRun(s.Run)
		log.reads[retry] = s
		return use(log, chain, retry)
	})
}

// withChain calls use with a failed run and the runs that it has retried, the oldest first.
func (rd *RetryReader) withChain(ctx context.Context, id event.RunID, use func(*earlierLog, []*earlier.Run) error) error {
	log := &earlierLog{ctx: ctx, reads: map[*earlier.Run]*state.RunRead{}}
	var chain []*earlier.Run
	for id != "" {
		s, err := rd.state.ReadRun(id)
		// A deleted run leaves a gap in the chain. So does an older run that is unknown, because its id is forgotten. Only the
		// run that the caller has named is reported as not found.
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) && len(chain) > 0 {
			return &event.NotRetryable{Reason: event.RetryIncomplete}
		}
		if err != nil {
			return rd.state.StopIfDamaged(err)
		}
		defer s.Close()
		if !s.Run.Failed() {
			return &event.NotRetryable{Reason: event.RetryStatus}
		}
		r := earlierRun(s.Run)
		chain, log.reads[r], id = append(chain, r), s, s.Run.RetryOf()
	}
	slices.Reverse(chain)
	err := use(log, chain)
	if _, refused := errors.AsType[event.Refusal](err); refused {
		return err
	}
	return rd.state.StopIfDamaged(err)
}
