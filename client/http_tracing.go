package client

import (
	"context"
	"net/http"
)

// tracing has Config.Inject and Config.Extract.
type tracing struct {
	inject  func(context.Context, http.Header)
	extract func(context.Context, http.Header) context.Context
}

// WithTraceparent returns a context whose spans belong below the one that the value of a traceparent header names. Without
// Config.Extract, it returns ctx.
func (t tracing) WithTraceparent(ctx context.Context, value string) context.Context {
	if t.extract == nil {
		return ctx
	}
	return t.extract(ctx, http.Header{"Traceparent": {value}})
}
