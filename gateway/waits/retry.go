package waits

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
)

// retryChild continues a child that had failed before its caller was retried, and returns the index of that command. If the
// child cannot be retried, its failure stays the result of the call.
func (api *API) retryChild(ctx context.Context, caller *event.Run, id event.RunID) (index uint64, err error) {
	child, err := api.Runs.RunHead(ctx, id)
	if err == nil && child.CallerRunID != caller.RunID && *child.EndedAt <= caller.StartedAt {
		var cmd event.CreateRun
		if cmd, err = runs.Retry(ctx, api.Runs, api.Folds, &child); err == nil {
			cmd.Caller, cmd.CallerEpoch = caller.RunID, caller.Epoch
			var res event.Result
			res, err = api.Log.Submit(ctx, cmd)
			index = res.Index
		}
	}
	if _, refused := errors.AsType[event.Refusal](err); refused && !errors.Is(err, event.ErrFenced) && !errors.Is(err, event.ErrRunEnded) || response.IsInvalid(err) {
		err = nil
	}
	return index, err
}
