package waits

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
)

// retriedCaller is the retry of a failed run that had called children. The retry makes the same calls again, and then retries
// the children that had failed. The exception is a call that had lost a race: the agent waited for the first of several steps,
// and went on without this one.
type retriedCaller struct {
	api    *API
	run    *event.Run
	outrun func() ([]childrun.CallID, error) // the calls that had lost a race in the failed run. They are read only once
}

func (api *API) retriedCaller(ctx context.Context, run *event.Run) retriedCaller {
	return retriedCaller{api, run, sync.OnceValues(func() ([]childrun.CallID, error) { return api.Runs.OutrunCalls(ctx, run.RunID) })}
}

// retryChild continues a child that had failed before its caller was retried, and returns the index of that command. If the
// child cannot be retried, its failure stays the result of the call.
func (c retriedCaller) retryChild(ctx context.Context, key string, id event.RunID) (index uint64, err error) {
	child, err := c.api.Runs.RunHead(ctx, id)
	// Retry only a child that has not completed, that an earlier run has created, and that had ended when this retry began. A
	// later failure belongs to this retry, and is the result of the call.
	if err == nil && child.Status != event.StatusCompleted && child.CallerRunID != c.run.RunID && callEnd(&child) <= c.run.StartedAt {
		index, err = c.submitRetry(ctx, key, &child)
	}
	// A refusal or an invalid retry only means that this child cannot be retried. But the request must fail if the host has
	// lost its own run.
	_, refused := errors.AsType[event.Refusal](err)
	callerLostRun := errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded)
	if refused && !callerLostRun || response.IsInvalid(err) {
		err = nil
	}
	return index, err
}

// submitRetry proposes the retry of a child, with the options of the caller's own retry. It does nothing for a call that had
// lost a race, because the agent has continued without its result.
func (c retriedCaller) submitRetry(ctx context.Context, key string, child *event.Run) (index uint64, err error) {
	outrun, err := c.outrun()
	if err != nil || slices.Contains(outrun, childrun.CallOf(key)) {
		return 0, err
	}
	// The caller's first record, its RUN_STARTED, has the options of its retry.
	first, err := c.api.Runs.Records(ctx, c.run.RunID, 0, 1, 1)
	if err != nil {
		return 0, err
	}
	// The option RetryKept also runs those failed steps again whose failures a normal retry keeps.
	retry := runs.Retry
	if retries.NoteOf(first.Records[0].Raw).RetryKept {
		retry = runs.RetryKept
	}
	cmd, err := retry(ctx, c.api.Runs, c.api.Folds, child, c.run.Forced)
	if err != nil {
		return 0, err
	}
	cmd.Caller, cmd.CallerEpoch = c.run.RunID, c.run.Epoch
	res, err := c.api.Log.Submit(ctx, cmd)
	return res.Index, err
}
