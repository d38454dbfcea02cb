package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// This file collects the routes of all resources, and wraps each handler with the checks, metrics and error handling
// that all routes share.

// route is one operation of the API.
type route struct {
	method, path string
	needs        request.Need
	handler      request.Handler
}

// routes returns the routes of all resources.
func (g *Gateway) routes() (all []route) {
	for _, r := range g.resources {
		r.Routes(func(method, path string, needs request.Need, h request.Handler) {
			all = append(all, route{method, path, needs, h})
		})
	}
	return all
}

// guarded returns the handler of a route. On a secure node it first checks what the route needs.
func (g *Gateway) guarded(r *route) request.Handler {
	// The wrappers run from the outside in. They check the levels, unknown names and conditional headers.
	handler := withLevelCheck(r, g.log, withNameCheck(r, g.allowedNames, conditioned(r, r.handler)))
	if g.access == nil {
		return handler
	}
	name, needs := r.method+" "+r.path, r.needs
	g.access.AddRoute(name)
	return func(c *gin.Context) error { return g.access.Serve(c, name, needs, handler) }
}

// handle adds to a handler what every request needs: recovery from panics, metrics, and an error response (a problem) if the
// handler returns an error.
func (g *Gateway) handle(name string, h request.Handler) gin.HandlerFunc {
	observe := g.metrics.request(name)
	return func(c *gin.Context) {
		start := time.Now()
		defer func() {
			if r := recover(); r != nil {
				g.recovered(c, r)
			}
			request.ReleaseBody(c)
			observe(c.Writer.Status(), time.Since(start))
			if g.onResponse != nil {
				g.onResponse(c.Request, c.FullPath(), c.Writer.Status())
			}
		}()
		if c.Request.Header["Prefer"] != nil {
			// With "Prefer: wait=N", the client waits only N seconds. LimitDetours ends long polls and reads of the archive before
			// that.
			request.LimitDetours(c)
		}
		client := c.Request.Context() // saved, because access control swaps in a context that ends with the handler
		err := h(c)
		switch {
		case err == nil:
		case errors.Is(err, context.Canceled) && client.Err() != nil:
			c.Writer.WriteHeader(statusClientGone)
		default:
			g.writeProblem(c, err)
		}
	}
}

// statusClientGone is the status in the metrics for a request whose client disconnected. No client receives
// it.
const statusClientGone = 499

// recovered responds to a request whose handler panicked. The log gets the position in the code, and no content of
// the request.
func (g *Gateway) recovered(c *gin.Context, r any) {
	// A handler has aborted its response on purpose. net/http must get this panic, to close the connection.
	if r == http.ErrAbortHandler {
		panic(r)
	}
	g.logger.Error("handler panicked", "method", c.Request.Method, "route", c.FullPath(),
		"panic", fmt.Sprintf("%T", r), "stack", string(debug.Stack()))
	if c.Writer.Written() {
		panic(http.ErrAbortHandler) // close the connection, so that the response does not look complete
	}
	g.writeProblem(c, errPanic)
}

// writeProblem responds with the problem that package response assigns to err. It logs only unexpected errors, which get the
// code for an internal error.
func (g *Gateway) writeProblem(c *gin.Context, err error) {
	p := response.ProblemOf(err)
	if p.Code == response.CodeInternal {
		g.logger.Error("request failed", "method", c.Request.Method, "route", c.FullPath(), "error", err)
	}
	g.metrics.problems.WithLabelValues(p.Code).Inc()
	p.Send(c.Writer, c.Request)
}

var errPanic = errors.New("a handler panicked")
