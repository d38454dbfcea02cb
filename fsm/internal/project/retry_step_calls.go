package project

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection/continuation"
)

// A step can call a child run. The step records do not name that child, but its id can be computed: the key of the step gives the
// id of the call, and that gives the id of the child and of its thread.

// callsOf returns for each step the id of its call of a child. The step need not have made that call. first is the run
// with which the retries began.
func (rd *RetryReader) callsOf(log *earlierLog, first *continuation.Run, steps []string) (calls []childrun.CallID, err error) {
	if len(steps) == 0 {
		return nil, nil
	}
	continued, err := rd.projections.EarlierSteps(log.ctx, first.ID)
	if err != nil {
		return nil, err
	}
	for _, name := range steps {
		// A step's key contains the id of the run that began the step, which is usually the run first. But if that run has
		// resumed an interrupt, it can have continued a step of an earlier run, under the earlier run's key (continuation.Key).
		//
		// The run's own key is tried before the earlier one. A model can reuse the id of a tool call, and a new step then has the
		// same name as an earlier one, without continuing it.
		call := childrun.CallOf(event.StepKey(first.ID, name))
		if made, err := rd.wasMade(call, log.head(first).Thread); err != nil {
			return nil, err
		} else if !made {
			call = childrun.CallOf(continuation.Key(first.ID, continued.Steps, name))
		}
		calls = append(calls, call)
	}
	return calls, nil
}

// awaitedCall is a step, and the thread that its child has, if it has called one.
type awaitedCall struct {
	step   string
	thread event.ThreadID
}

// awaitedCalls returns the calls of these steps, without those that have deferred a child. A step does not wait for such a child,
// and a retry gets a new one.
func (rd *RetryReader) awaitedCalls(log *earlierLog, first *continuation.Run, steps []string) (awaited []awaitedCall, err error) {
	calls, err := rd.callsOf(log, first, steps)
	for i := 0; i < len(calls) && err == nil; i++ {
		thread := calls[i].Thread(log.head(first).Thread)
		var isDeferred bool
		err = rd.state.Lookup(func() error {
			child, _, err := state.FindCall(rd.state, thread)
			isDeferred = child != nil && state.IsDeferredChild(child)
			return err
		})
		if !isDeferred {
			awaited = append(awaited, awaitedCall{steps[i], thread})
		}
	}
	return awaited, rd.state.StopIfDamaged(err)
}

// wasMade reports whether a call from that thread has a child, or has had one that is deleted.
func (rd *RetryReader) wasMade(call childrun.CallID, from event.ThreadID) (bool, error) {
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
