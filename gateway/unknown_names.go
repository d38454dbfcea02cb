package gateway

import (
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/internal/prefer"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/streams"
)

// A node normally ignores the query parameters and body fields that it does not know, and lists them in the response header
// Runlog-Ignored. With "Prefer: handling=strict", it rejects the request instead. This file connects both to the routes.

// nameChecked wraps a handler, so that it first checks for query parameters and body fields that the route does not know
// (see package names). Streams check in their own handlers, because one pattern covers them and their control routes.
func nameChecked(r *route, handler request.Handler) request.Handler {
	if streams.IsPath(r.path) {
		return handler
	}
	known := names.Of(r.method, r.path)
	return func(c *gin.Context) error {
		if err := known.Check(c); err != nil {
			return err
		}
		return handler(c)
	}
}

var strictHandling = []string{"handling=strict"}

// confirmStrict tells a client that sent "Prefer: handling=strict" that this node follows it.
func confirmStrict(c *gin.Context) {
	if prefer.Strict(c.Request.Header) {
		c.Writer.Header()["Preference-Applied"] = strictHandling
	}
}

// reportIgnored counts a request whose response lists unknown names. After a success, it also calls [Config.OnIgnored].
func (g *Gateway) reportIgnored(c *gin.Context, route string) {
	ignored := c.Writer.Header()[names.Header]
	if ignored == nil {
		return
	}
	g.metrics.ignored.WithLabelValues(route).Inc()
	if succeeded := c.Writer.Status()/100 == 2; succeeded && g.onIgnored != nil {
		g.onIgnored(route, ignored[0])
	}
}
