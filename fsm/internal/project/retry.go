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

// RetryReader reads what failed runs have left for their retries. It can be called from any goroutine.
type RetryReader struct {
	state       *state.State
	projections *ProjectionReader
}

// NewRetryReader returns a reader of the same state as projections.
func NewRetryReader(projections *ProjectionReader) RetryReader {
	return RetryReader{projections.state, projections}
}

// PlanRetry returns the beginning of the run id, which continues a failed one as note says. If there can be none, the error is an
// *[event.NotRetryable]. Apply checks the thread again.
func (rd *RetryReader) PlanRetry(ctx context.Context, failed, id event.RunID, note event.RetryNote) (plan event.RetryPlan, err error) {
	var causes []string
	var calls []event.CallID
	var thread event.ThreadID
	var after state.AfterFailure
	var children []failedCall
	err = rd.withChain(ctx, failed, func(log *earlierLog, chain []*earlier.Run) (err error) {
		last := log.reads[chain[len(chain)-1]].Run
		var cleaned bool
		if err = rd.state.Lookup(func() (err error) {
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
		note.Forced = note.Forced || after.Retry != nil // Apply returns that run
		if note.From != "" {
			plan, err = rd.planFromStep(log, chain, id, note, cleaned)
			if after.Retry != nil && errors.Is(err, event.ErrNotRetryable) { // so that retry is from another step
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
			children, err = rd.failedCalls(log, chain[0], slices.Concat(plan.Doubts.Open, plan.Continued))
		}
		return err
	})
	plans := &childPlans{reader: rd, note: note, byChild: map[event.RunID]childPlan{}}
	for i := 0; i < len(calls) && err == nil; i++ {
		err = rd.checkChild(ctx, calls[i].Thread(thread), causes[i], plans)
	}
	if err != nil {
		return plan, err
	}
	kept, err := plans.remainingFailures(ctx, children, plan.Doubts)
	plan.Passed, plan.Doubts.Failed = after.Passed, append(plan.Doubts.Failed, kept...)
	return plan, err
}

// planFromStep plans a retry from a step. It returns a refusal that force can override only if no other refusal applies.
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
		if made, err := rd.wasMade(call, log.reads[chain[0]].Run.Thread); err != nil {
			return plan, err
		} else if made { // the step's old key would find that child again
			return plan, &event.NotRetryable{Reason: event.RetryCannotUndo, Step: cut.Steps[i]}
		}
	}
	again := event.FirstSteps(cut.Steps)
	switch {
	case note.Forced:
	case cleaned:
		return plan, &event.NotRetryable{Reason: event.RetryCleanedUp, Again: again}
	case cut.LaterStep != "":
		return plan, &event.NotRetryable{Reason: event.RetryLaterStep, Step: cut.LaterStep, Again: again}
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
		// Try the key of this run first. If the model has only reused the id of a tool call, the step continues no earlier one.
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
	var child event.RunID
	isFinal := false  // the call has an end that no retry changes
	cleaning := false // a host can get a cleanup of the child before the retry continues that child
	err := rd.state.Lookup(func() error {
		if _, err := rd.state.FindRun(event.RunID(thread)); errors.Is(err, event.ErrRunNotFound) { // the step is no call
			return nil
		} else if err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return err
		}
		r, ended, err := state.FindCall(rd.state, thread)
		child = event.RunID(thread)
		if r != nil && err == nil {
			child = r.ID
			hasCleanups := r.Failed() && r.Dispatch.Cleanups > 0
			willCleanUp := !r.Ended() && r.Dispatch.TimedOut() && rd.state.OpenRuns.CleansUpAfterFailure(r.ID)
			cleaning = hasCleanups || willCleanUp
		}
		isFinal = ended && (r == nil || !r.Failed())
		stillRuns := !ended && !cleaning
		completed := r != nil && r.Status == event.StatusCompleted
		if stillRuns || completed {
			child = "" // it is no obstacle to the retry
		}
		return err
	})
	switch {
	case child == "" || err != nil:
		return rd.state.StopIfDamaged(err)
	case isFinal:
		return &event.NotRetryable{Reason: event.RetryChild, Step: step, ChildRunID: child}
	case cleaning:
		return &event.NotRetryable{Reason: event.RetryCleanedUp, ChildRunID: child}
	}
	_, err = plans.of(ctx, child)
	refusal, refused := errors.AsType[*event.NotRetryable](err)
	switch {
	case !refused:
		return err
	case !refusal.Reason.Forceable():
		return &event.NotRetryable{Reason: event.RetryChild, Step: step, ChildRunID: child}
	}
	refusal.ChildRunID = cmp.Or(refusal.ChildRunID, child)
	return refusal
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

// OutrunCalls returns the calls whose children a retry does not continue. [earlier.Outrun] decides which these are.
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
