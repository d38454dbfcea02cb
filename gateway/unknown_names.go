package gateway

import (
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/streams"
)

// withNameCheck wraps a handler of the API, so that it first rejects the query parameters and fields that the route does not
// know. allowed has the names that pass anyway. Durable Streams are not checked, because their clients send the parameters of
// their applications.
func withNameCheck(r *route, allowed []string, handler request.Handler) request.Handler {
	if !strings.HasPrefix(r.path, "/v1/") || streams.IsPath(r.path) {
		return handler
	}
	known := names.Of(r.method, r.path)
	known.Allowed = allowed
	return func(c *gin.Context) error {
		if err := known.Check(c); err != nil {
			return err
		}
		return handler(c)
	}
}
