package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection/continuation"
)

// A step can call another agent, which then runs as a child run. The retry of a run also retries its failed children. This file
// finds those children, and the steps that stay failed in them, so that the plan of the retry can report these steps.

// failedCall is a step whose child has failed.
type failedCall struct {
	step  string
	child event.RunID
}

// failedCalls returns those of these steps whose children have failed. first is the original run: if it was retried several
// times, the oldest of the failed runs.
func (rd *RetryReader) failedCalls(log *earlierLog, first *continuation.Run, steps []string) (failed []failedCall, err error) {
	calls, err := rd.awaitedCalls(log, first, steps)
	for i := 0; i < len(calls) && err == nil; i++ {
		err = rd.state.Lookup(func() error {
			child, ended, err := state.FindCall(rd.state, calls[i].thread)
			if ended && child != nil && child.Failed() {
				failed = append(failed, failedCall{calls[i].step, child.ID})
			}
			return err
		})
	}
	return failed, err
}

// childPlans plans the retries of the failed children of a run, each of them once. note has the options of the caller's retry.
type childPlans struct {
	reader  *RetryReader
	note    retries.Note
	byChild map[event.RunID]childPlan
}

// childPlan is the result of planning one child's retry: the steps whose failure it would keep, or why it is not possible.
type childPlan struct {
	failedSteps []string
	err         error
}

// of returns the steps that stay failed when a child is retried.
func (p *childPlans) of(ctx context.Context, child event.RunID) (failedSteps []string, err error) {
	cached, ok := p.byChild[child]
	if !ok {
		note := p.note
		// Only the run that the user retries may bypass later runs of its thread. Its children may not.
		note.MayPass = false
		plan, err := p.reader.PlanRetry(ctx, child, child, note)
		cached = childPlan{plan.Doubts.Failed, err}
		p.byChild[child] = cached
	}
	return cached.failedSteps, cached.err
}

// remainingFailures returns the steps that stay failed in a retry. These are the calls whose failed children the retry does not
// continue, and the steps that stay failed inside the other children, as "call/step".
func (p *childPlans) remainingFailures(ctx context.Context, calls []failedCall, doubts retries.Doubts) (failedSteps []string, err error) {
	for _, call := range calls {
		// doubts.Open are the steps for which the failed run has stored no outcome. The retry does not continue their children, so
		// the failure stays.
		if slices.Contains(doubts.Open, call.step) {
			failedSteps = append(failedSteps, call.step)
			continue
		}
		inner, err := p.of(ctx, call.child)
		// The child cannot be retried, for example because the user would have to force that.
		if _, refused := errors.AsType[event.Refusal](err); refused {
			failedSteps = append(failedSteps, call.step)
			continue
		} else if err != nil {
			return nil, err
		}
		for _, step := range inner {
			failedSteps = append(failedSteps, call.step+"/"+step)
		}
	}
	return failedSteps, nil
}
