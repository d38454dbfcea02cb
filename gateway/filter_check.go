package gateway

import (
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/request"
)

// withFilterCheck wraps the handler of a route, so that it first rejects query parameters that look like filters but that the
// route does not apply, such as a misspelled thread_id. A route that ignored a filter would return too much, or change too much.
func withFilterCheck(r *route) request.Handler {
	if !strings.HasPrefix(r.path, "/v1/") {
		return r.handler
	}
	applied, handler := appliedFilters(r.method, r.path), r.handler
	return func(c *gin.Context) error {
		if err := request.RefuseFilters(c, applied); err != nil {
			return err
		}
		return handler(c)
	}
}

// appliedFilters returns the filters that a route applies.
func appliedFilters(method, path string) []string {
	return request.Filters(names.Of(method, path).Query)
}
