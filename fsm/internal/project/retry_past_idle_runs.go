package project

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection/continuation"
)

// Run A fails. The user sends another message, but its run B is cancelled before it does anything. The thread has moved on, so A
// can be retried only with force, which bypasses ("passes") the idle run B. Apply cannot check that B is idle, because it reads no
// events of ended runs. So the proposing node checks it here, and names B in the command. B has ended, so the result stays true.

// checkPassing refuses a retry that cannot pass the later runs. chain has the failed run and those that it has retried, the oldest
// first. log reads their events, and note has the options of the retry.
func (rd *RetryReader) checkPassing(log *earlierLog, chain []*continuation.Run, later []event.RunID, note retries.Note) error {
	for _, id := range later {
		idle, err := rd.isIdle(log, id)
		if errors.Is(err, event.ErrRunDeleted) { // nobody knows what it has done
			idle, err = false, nil
		}
		if err != nil {
			return err
		}
		if !idle {
			return &event.NotRetryable{Reason: event.RetryMovedOn}
		}
	}
	// Retention has kept the children of A only until B began. So a child that this retry needs may be gone by now.
	step, err := rd.stepWithLostChild(log, chain, note)
	if step != "" && err == nil {
		return &event.NotRetryable{Reason: event.RetryMovedOn, Step: step}
	}
	return err
}

// isIdle reports whether a run has no step, no child, no tool call and no reply.
func (rd *RetryReader) isIdle(log *earlierLog, id event.RunID) (idle bool, err error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return false, err
	}
	defer s.Close()
	r := earlierRun(s.Run)
	// Lend the open run to log, so that continuation.IsIdle can read its events.
	log.reads[r] = s
	defer delete(log.reads, r)
	if idle, err = continuation.IsIdle(log, r); !idle || err != nil {
		return false, err
	}
	// The head of a run does not show a deferred child, which starts only after the run's end. So look for any run that it has called.
	err = read.EachRun(log.ctx, rd.state, event.RunQuery{Caller: id}, func(other *stored.Run) (goOn bool) {
		idle = other.Caller() != id
		return idle
	})
	return idle, err
}

// stepWithLostChild returns a step whose child the retry needs, if that child is deleted or may have been forgotten. Otherwise it
// returns "".
func (rd *RetryReader) stepWithLostChild(log *earlierLog, chain []*continuation.Run, note retries.Note) (string, error) {
	steps, err := stepsThatMayNeedChildren(log, chain, note)
	if err != nil {
		return "", err
	}
	calls, err := rd.callsOf(log, chain[0], steps) // for each step, the id that its call has if it has made one
	if err != nil {
		return "", err
	}
	thread := log.head(chain[0]).Thread
	for i, call := range calls {
		var gone bool
		err := rd.state.Lookup(func() (err error) {
			gone, err = isChildGone(rd.state, call.Thread(thread), chain)
			return err
		})
		if gone || err != nil {
			return steps[i], err
		}
	}
	return "", nil
}

// stepsThatMayNeedChildren returns candidates, because the records do not say which steps have a child. A step that defers a child
// returns null, and a step that waits for one is unfinished.
func stepsThatMayNeedChildren(log *earlierLog, chain []*continuation.Run, note retries.Note) ([]string, error) {
	unfinished, returnedNull, err := continuation.StepsThatNeedChildren(log, chain, note)
	if err != nil {
		return nil, err
	}
	hasCalled := func(r *continuation.Run) bool { return log.head(r).Dispatch.OrZero().NewestChild != 0 }
	// A run that resumes an interrupt can also wait for a child that an earlier run has called.
	if chain[0].Resumes || slices.ContainsFunc(chain, hasCalled) {
		return append(unfinished, returnedNull...), nil
	}
	return returnedNull, nil
}

// isChildGone reports whether the child with that thread is deleted, or may have been deleted and forgotten. The caller must hold
// the state's lock. A child run has the same id as its thread, so the function converts between the two types.
func isChildGone(s *state.State, child event.ThreadID, chain []*continuation.Run) (bool, error) {
	// Each retry defers the children of its failed run again, under a new id. Follow these copies to the newest one.
	for _, retry := range chain[1:] {
		copied := childrun.DeferredCopy(retry.ID, event.RunID(child)).Thread(childrun.CallerThread(child))
		if _, err := s.FindName(event.RunID(copied)); err == nil {
			child = copied
		} else if !errors.Is(err, event.ErrRunNotFound) {
			return false, err
		}
	}
	// The id is unknown. Either the step had no child, or the child was deleted so long ago that its id is forgotten.
	if _, err := s.FindName(event.RunID(child)); errors.Is(err, event.ErrRunNotFound) {
		return state.MayHaveForgotten(s, chain[0].StartedAt), nil
	}
	// FindCall returns the child, or the run that resumes or retries it. It returns nil if that run is deleted, or if the id
	// belongs to a run that is no child.
	r, _, err := state.FindCall(s, child)
	return r == nil, err
}
