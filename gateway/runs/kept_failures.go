package runs

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/response"
)

// getKeptFailures is GET /v1/runs/{runId}/kept-failures. It tells those who have not seen the response that created a retry why
// that retry fails with an old error.
func (api *API) getKeptFailures(c *gin.Context) error {
	run, err := api.requestedRun(c)
	if err != nil {
		return err
	}
	ctx := c.Request.Context()
	var kept []string
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) { // builds no bytes, but limits concurrent computations
		kept, err = api.keptFailuresOf(ctx, &run)
		return nil, err
	})
	if err != nil {
		return err
	}
	free()
	isWriter := access.Of(ctx).Thread(event.MayWrite, run.ThreadID) == nil
	return response.Value(c, http.StatusOK, visibleSteps(kept, isWriter))
}

// keptFailuresOf plans a retry again, with its stored options. The log does not have the names, because each reader sees
// RUN_STARTED.
func (api *API) keptFailuresOf(ctx context.Context, retry *event.Run) ([]string, error) {
	if retry.RetryOf == "" {
		return nil, nil
	}
	note, err := api.storedNote(ctx, retry.RunID)
	if err != nil || note.From != "" { // a retry from a step keeps what came before that step, and guesses nothing
		return nil, err
	}
	note.Forced, note.MayPass = retry.Forced, len(note.Passed) > 0
	plan, err := api.Reader.PlanRetry(ctx, retry.RetryOf, retry.RunID, note)
	return plan.Doubts.Failed, err
}

// visibleSteps returns the names of steps for a writer of their thread, and only their number for other callers.
func visibleSteps(names []string, isWriter bool) *event.StepNames {
	if !isWriter || len(names) == 0 {
		return &event.StepNames{Names: []string{}, Omitted: len(names)}
	}
	return event.FirstSteps(names)
}
