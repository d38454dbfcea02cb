package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection/earlier"
)

// failedCall is a step whose child has failed.
type failedCall struct {
	step  string
	child event.RunID
}

// failedCalls returns those of these steps whose children have failed. first is the run with which the retries began.
func (rd *RetryReader) failedCalls(log *earlierLog, first *earlier.Run, steps []string) (failed []failedCall, err error) {
	calls, err := rd.callsOf(log, first, steps)
	for i := 0; i < len(calls) && err == nil; i++ {
		err = rd.state.Look(func() error {
			child, ended, err := state.FindCall(rd.state, calls[i].Thread(log.reads[first].Run.Thread))
			if ended && child != nil && child.Failed() {
				failed = append(failed, failedCall{steps[i], child.ID})
			}
			return err
		})
	}
	return failed, err
}

// childPlans plans the retries of the failed children of a run, each of them once.
type childPlans struct {
	reader  *RetryReader
	note    event.RetryNote
	byChild map[event.RunID]childPlan
}

type childPlan struct {
	kept []string
	err  error
}

// of returns the failures that the retry of a child keeps.
func (p *childPlans) of(ctx context.Context, child event.RunID) (kept []string, err error) {
	known, ok := p.byChild[child]
	if !ok {
		note := p.note
		note.MayPass = false
		plan, err := p.reader.PlanRetry(ctx, child, child, note)
		known = childPlan{plan.Doubts.Failed, err}
		p.byChild[child] = known
	}
	return known.kept, known.err
}

// keptFailures returns the calls whose failed children the retry does not continue, and the failures that it keeps in the others.
func (p *childPlans) keptFailures(ctx context.Context, calls []failedCall, doubts event.RetryDoubts) (kept []string, err error) {
	for _, call := range calls {
		if slices.Contains(doubts.Open, call.step) {
			kept = append(kept, call.step)
			continue
		}
		inner, err := p.of(ctx, call.child)
		if _, refused := errors.AsType[event.Refusal](err); refused { // for example, the child needs force
			kept = append(kept, call.step)
			continue
		} else if err != nil {
			return nil, err
		}
		for _, step := range inner {
			kept = append(kept, call.step+"/"+step)
		}
	}
	return kept, nil
}
