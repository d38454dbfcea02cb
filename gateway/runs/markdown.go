package runs

import (
	"context"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/markdown"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// getMarkdown is GET /v1/runs/{runId}/markdown. It returns the transcript as a file for people.
func (api *API) getMarkdown(c *gin.Context) error {
	// at is the optional ?at=, the offset before which the transcript ends. offset is that, or else the run's tail.
	id, at, err := readOf(c, api.State)
	if err != nil {
		return err
	}
	run, offset, err := api.runAndOffset(c, id, at)
	if err != nil {
		return err
	}
	var b []byte
	// BuildResponse runs the function within the node's limits for projections. The memory of its result is reserved until free is
	// called.
	free, err := api.Folds.BuildResponse(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		tools, _, err := api.Reader.Fold(ctx, id, projection.KindTools, &offset, event.ScopeRun)
		if err != nil {
			return nil, err
		}
		calls := projection.NewRelatedCalls(id, tools)
		mayReadThread := access.Of(ctx).Thread(event.MayRead, run.ThreadID) == nil
		if mayReadThread {
			err = selectRelatedCalls(ctx, api.Reader, calls, &projectionRead{id: id, run: &run, offset: offset, hasOffset: at != nil})
		}
		if err == nil {
			b, err = markdown.OfRun(ctx, api.Reader, &run, offset, calls, mayReadThread)
		}
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.Markdown(c, string(id), b)
}
