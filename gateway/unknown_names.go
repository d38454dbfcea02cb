package gateway

import (
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event/command"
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
	isCreation := r.method == http.MethodPost && r.path == "/v1/runs"
	return func(c *gin.Context) error {
		known := known
		if isCreation && sendsAllOptions(c.Request) {
			known = new(*known)
			known.OpenFields, known.Instead = true, nil
		}
		if err := known.Check(c); err != nil {
			return err
		}
		return handler(c)
	}
}

// sendsAllOptions reports whether a creation is from a package of the last release. Its JavaScript warns of an unknown option of
// ask, and then sends it. Nodes upgrade before the packages, so that must pass.
func sendsAllOptions(r *http.Request) bool {
	level := packageLevel(r)
	return level != 0 && level < command.LevelSafeDefaults
}
