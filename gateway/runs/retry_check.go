package runs

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/gateway/response"
)

// check is GET /v1/runs/{runId}/retry. It plans a retry without options, and writes nothing. So the web UI can count the runs
// that it is going to retry.
func (p retryPlans) check(c *gin.Context) error {
	_, plan, _, err := p.plan(c, retries.Note{})
	if err != nil {
		return err
	}
	response.NoCache(c.Writer.Header())
	return response.Value(c, http.StatusOK, struct {
		RetriedAs event.RunID `json:"retriedAs,omitempty"`
	}{plan.Existing})
}
