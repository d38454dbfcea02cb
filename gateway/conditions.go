package gateway

import (
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/streams"
)

// conditioned returns a handler that does not ignore If-Match and Expected-Offset. Streams read these headers themselves.
func conditioned(r *route, handler request.Handler) request.Handler {
	if r.method == http.MethodGet || streams.IsPath(r.path) {
		return handler
	}
	return func(c *gin.Context) error {
		if request.IsConditional(c.Request) {
			if err := setRunCondition(c, r); err != nil {
				return err
			}
		}
		return handler(c)
	}
}

func setRunCondition(c *gin.Context, r *route) error {
	operation, ofRun := strings.CutPrefix(r.path, "/v1/runs/:runId")
	// A renewal is no command, and a replay is many.
	if !ofRun || operation == "/lease" && r.method == http.MethodPut || operation == "/replay" {
		return request.RefuseCondition(c.Request)
	}
	condition, err := request.ReadCondition(c.Request.Header, nil)
	if operation == "/events" {
		condition.Tail = nil // it is a part of the append
	} else {
		condition.Exists = false // only an append creates its run
	}
	if err != nil || condition.Tail == nil && !condition.Exists {
		return err
	}
	condition.Run, err = request.RunID(c)
	request.SetCondition(c, condition)
	return err
}
