package project

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection/earlier"
)

// A failed run can usually be retried only until its thread continues with a later run. A forced retry may pass (bypass) later
// runs that have done nothing. Apply cannot check this, because it reads no events of ended runs. So the node that proposes the
// retry checks the later runs, and names them in the command. They have ended, so the result stays true.
//
// The "chain" is the failed run with the failed runs that it has retried, the oldest first. The "note" has the options of the
// retry. A deferred child is a child run that a step creates in advance, and that starts only when its parent ends.

// checkPassing refuses a retry of the chain that cannot pass the later runs. log reads the events of runs for the package
// earlier. log.reads has the open read of each such run, with its stored state.
func (rd *RetryReader) checkPassing(log *earlierLog, chain []*earlier.Run, later []event.RunID, note event.RetryNote) error {
	for _, id := range later {
		switch idle, err := rd.isIdle(log, id); {
		case err != nil && !errors.Is(err, event.ErrRunDeleted):
			return err
		// A later run has done something. Or it is deleted, so that nobody knows what it has done.
		case err != nil, !idle:
			return &event.NotRetryable{Reason: event.RetryMovedOn}
		}
	}
	// Retention keeps the children of a failed run for its retry only until the thread continues. So a child that this retry
	// needs may be gone by now.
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
	// Lend the open run to log, so that earlier.IsIdle can read its events.
	log.reads[r] = s
	defer delete(log.reads, r)
	if idle, err = earlier.IsIdle(log, r); !idle || err != nil {
		return false, err
	}
	// The head of a run does not show whether the run has a deferred child. So look for any run that it has called.
	err = read.EachRun(log.ctx, rd.state, event.RunQuery{Caller: id}, func(other *stored.Run) bool {
		idle = other.Caller() != id
		return idle
	})
	return idle, err
}

// stepWithLostChild returns the name of a step whose child the retry needs, but that child is deleted or may have been forgotten.
// It returns "" if there is no such step.
func (rd *RetryReader) stepWithLostChild(log *earlierLog, chain []*earlier.Run, note event.RetryNote) (string, error) {
	// The records do not say which steps have a child, so there are only candidates. steps begins with the steps that returned
	// null, as each step does that creates a deferred child. unfinished, the steps without an outcome, may be added below.
	unfinished, steps, err := earlier.StepsThatNeedChildren(log, chain, note)
	if err != nil {
		return "", err
	}
	first := log.reads[chain[0]].Run
	hasCalled := func(r *earlier.Run) bool { return log.reads[r].Run.Dispatch.OrZero().NewestChild != 0 }
	// An unfinished step can have a child only if a run of the chain has called one. The exception is a run that has resumed an
	// interrupt (Answers > 0), because it can continue the call of an earlier run.
	if first.Answers > 0 || slices.ContainsFunc(chain, hasCalled) {
		steps = append(unfinished, steps...)
	}
	// calls[i] is the id that the child call of steps[i] has, if that step has made one. The child's thread follows from it.
	calls, err := rd.callsOf(log, chain[0], steps)
	for i, call := range calls {
		var gone bool
		if err := rd.state.Lookup(func() (err error) {
			gone, err = isChildGone(rd.state, call.Thread(first.Thread), chain)
			return err
		}); gone || err != nil {
			return steps[i], err
		}
	}
	return "", err
}

// isChildGone reports whether the child with that thread is deleted, or may have been deleted and forgotten. The caller must hold
// the state's lock. A child run has the same id as its thread, so the function converts between the two types.
func isChildGone(s *state.State, child event.ThreadID, chain []*earlier.Run) (bool, error) {
	// Each retry defers the children of its failed run again, under a new id. Follow these copies to the newest one.
	for _, retry := range chain[1:] {
		copied := event.DeferredCopy(retry.ID, event.RunID(child)).Thread(event.CallerThread(child))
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
