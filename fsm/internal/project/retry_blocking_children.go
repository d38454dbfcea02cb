package project

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
)

// A run has failed in the step "research", because the child that this step has called has failed. A retry helps only if that child
// can be retried, too. If the child was cancelled, for example, the step would just fail again. This file refuses such retries.
// A cleanup is a deferred child that starts because its caller did not succeed. It can undo what the caller's steps have done.

// checkChild refuses the retry of a run that has failed in step, if the child in that thread prevents it.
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
	// The child has failed, so the retry will retry it, too. plans.of plans that, and returns a refusal if it is impossible.
	_, err = plans.of(ctx, call.child)
	refusal, refused := errors.AsType[*event.NotRetryable](err)
	switch {
	case !refused:
		return err
	case !refusal.Reason.Forceable():
		return &event.NotRetryable{Reason: event.RetryChild, Step: step, ChildRunID: call.child}
	}
	// Force would override the child's refusal. So the refusal keeps its reason, and names the innermost child that causes it.
	refusal.ChildRunID = cmp.Or(refusal.ChildRunID, call.child)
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
