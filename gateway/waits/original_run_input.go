package waits

import (
	"context"
	"errors"
	"slices"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/runs"
)

// getFirstInput is GET /v1/runs/{runId}/first-input. A run that resumes an interrupt has only the decisions as its input, but
// its agent may need the original request. So this route follows the chain of resumed and retried runs back to the first one,
// and returns the input of that run. The input is null if that run is deleted.
func (api *API) getFirstInput(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	if err := api.State.Freshen(c.Request.Context()); err != nil {
		return err
	}
	first, err := api.Waits.FirstOfWork(c.Request.Context(), id)
	if err != nil {
		return err
	}
	return api.respond(c, func(ctx context.Context) ([]byte, error) {
		start, err := api.readableStart(ctx, first)
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
			start, err = runs.Start{Input: []byte("null")}, nil
		}
		body := slices.Concat([]byte(`{"input":`), start.Input)
		if start.Unset != nil {
			body = slices.Concat(body, []byte(`,"unset":`), start.Unset)
		}
		return append(body, '}'), err
	})
}

// readableStart checks that the caller may read a run, and returns the run's input. An input that is no object becomes {}.
//
// Start.Unset describes which fields of a typed input were not set, because JSON loses that. A deferred child, which starts when
// its caller has ended, has this description in its RUN_STARTED, where ReadStart finds it. Any other run has it in its metadata.
func (api *API) readableStart(ctx context.Context, id event.RunID) (start runs.Start, err error) {
	if id == "" {
		return start, event.ErrRunNotFound
	}
	if err := access.Of(ctx).Run(ctx, event.MayRead, id); err != nil {
		return start, err
	}
	if start, err = runs.ReadStart(ctx, api.Runs, id); err != nil {
		return start, err
	}
	if !gjson.ParseBytes(start.Input).IsObject() {
		start.Input = []byte("{}")
	}
	run, err := api.Runs.Run(ctx, id)
	if unset := gjson.GetBytes(run.Metadata, gjson.Escape(childrun.UnsetKey)); unset.Exists() {
		start.Unset = []byte(unset.Raw)
	}
	return start, err
}

// inputOf returns the RunAgentInput of a run, or {}. It checks no permission. inbox.go uses it for queued runs.
func (api *API) inputOf(ctx context.Context, id event.RunID) ([]byte, error) {
	page, err := api.Runs.Records(ctx, id, 0, 1, 1)
	if err == nil && len(page.Records) > 0 {
		if given := gjson.GetBytes(page.Records[0].Raw, "input"); given.IsObject() {
			return []byte(given.Raw), nil
		}
	}
	return []byte("{}"), err
}
