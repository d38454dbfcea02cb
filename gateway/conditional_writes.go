package gateway

import (
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/streams"
)

// conditioned wraps the handler of a write, so that the conditional headers (If-Match, If-None-Match, Expected-Offset)
// are either applied or rejected, but not silently dropped. Streams read these headers in their own handlers.
func conditioned(r *route, handler request.Handler) request.Handler {
	if r.method == http.MethodGet || streams.IsPath(r.path) {
		return handler
	}
	return func(c *gin.Context) error {
		if request.IsConditional(c.Request) {
			if err := setCondition(c, r); err != nil {
				return err
			}
		}
		return handler(c)
	}
}

// setCondition attaches the request's condition to its context, so that Apply checks it together with the command.
func setCondition(c *gin.Context, r *route) error {
	condition, err := request.ReadCondition(c.Request.Header, nil) // nil: runs and schedules have no ETags
	operation, ofRun := strings.CutPrefix(r.path, "/v1/runs/:runId")
	switch {
	// These routes cannot check a condition: they are about no run, or they propose no command (a renewal), or many (a replay).
	// RefuseCondition reads the headers again, so its error replaces err. It rejects Expected-Offset and an If-Match with ETags.
	case !ofRun, operation == "/lease" && r.method == http.MethodPut, operation == "/replay":
		err = request.RefuseCondition(c.Request)
	case operation == "/events":
		condition.Tail = nil // the append carries Expected-Offset itself
	}
	// Exists is set by If-Match, and requires that the run exists. Only an append needs this check, because only an append would
	// create a missing run.
	condition.Exists = condition.Exists && operation == "/events"
	if err == nil && ofRun {
		condition.Run, err = request.RunID(c)
	}
	// The routes that create a run or a schedule get the condition, too. There, If-None-Match: * means "only if it is new".
	if ofRun || r.path == "/v1/runs" || r.path == "/v1/schedules/:scheduleId" {
		request.SetCondition(c, condition)
	}
	return err
}
