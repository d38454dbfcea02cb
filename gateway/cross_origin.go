package gateway

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/streams"
)

// crossOrigin lets web pages use a node with access control. A browser never sends a credential by itself, so pages of any
// origin can call the API. They can only do what their own credential allows.
type crossOrigin struct {
	next    http.Handler
	origins []Origin // nil: all
}

// NewSecureServer returns an http.Server for the API of a node with access control. If origins are given, only their
// pages can use the API.
func NewSecureServer(h http.Handler, logger *slog.Logger, origins ...Origin) *http.Server {
	s := NewServer(h, logger)
	s.Handler, s.BaseContext = &crossOrigin{h, origins}, nil
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return access.Connected(connContext(ctx, c))
	}
	return s
}

// ServeHTTP implements http.Handler.
func (p *crossOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if len(p.origins) > 0 {
		h.Add("Vary", "Origin")
	}
	origins := r.Header["Origin"]
	for _, o := range origins {
		if len(p.origins) > 0 && !isOneOf(o, p.origins) {
			problem := response.ProblemOf(&originRefused{"Origin"})
			problem.Send(w, r)
			return
		}
	}
	switch {
	case len(p.origins) > 0 && len(origins) > 0:
		response.AllowPages(h, origins[0])
	case len(p.origins) == 0 && (strings.HasPrefix(r.URL.Path, "/v1") || strings.HasPrefix(r.URL.Path, "/streams")):
		response.AllowPages(h, "")
		if len(origins) == 0 && r.Method == http.MethodPost {
			delete(h, "Access-Control-Expose-Headers") // long, and only for web pages, which never get this response from a cache
		}
		if len(origins) > 0 && !isLoopbackOrigin(origins[0]) && !streams.IsPath(r.URL.Path) { // open nodes show streams to all pages
			r = r.WithContext(access.ForeignPage(r.Context()))
		}
	}
	if r.Method == http.MethodOptions {
		allowPreflight(h, r)
		w.WriteHeader(http.StatusNoContent)
		return
	}
	p.next.ServeHTTP(w, r)
}
