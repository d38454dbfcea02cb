package runs

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/hosthistory"
)

// getToolErrors is GET /v1/runs/{runId}/tool-errors. It is for hosts that build a prompt from the transcript themselves.
func (api *API) getToolErrors(c *gin.Context) error {
	run, err := api.requestedRun(c)
	if err != nil {
		return err
	}
	return api.Folds.FoldedValue(c, http.StatusOK, func(ctx context.Context) (any, error) {
		originals, err := hosthistory.ToolErrors(ctx, api.Reader, run.RunID, nil)
		return struct {
			Errors map[string]json.RawMessage `json:"errors"`
		}{originals}, err
	})
}
