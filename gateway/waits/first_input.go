package waits

import (
	"context"
	"errors"
	"slices"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
)

// getFirstInput is GET /v1/runs/{runId}/first-input. The input is null if its run is deleted.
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
	return api.answer(c, func(ctx context.Context) ([]byte, error) {
		input, err := api.readableInput(ctx, first)
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
			input, err = []byte("null"), nil
		}
		return slices.Concat([]byte(`{"input":`), input, []byte("}")), err
	})
}

func (api *API) readableInput(ctx context.Context, id event.RunID) ([]byte, error) {
	if id == "" {
		return nil, event.ErrRunNotFound
	}
	if err := access.Of(ctx).Run(ctx, event.MayRead, id); err != nil {
		return nil, err
	}
	return api.inputOf(ctx, id)
}

// inputOf returns the RunAgentInput of a run, or {}.
func (api *API) inputOf(ctx context.Context, id event.RunID) ([]byte, error) {
	page, err := api.Runs.Records(ctx, id, 0, 1, 1)
	if err == nil && len(page.Records) > 0 {
		if given := gjson.GetBytes(page.Records[0].Raw, "input"); given.IsObject() {
			return []byte(given.Raw), nil
		}
	}
	return []byte("{}"), err
}
