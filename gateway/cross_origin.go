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
	// crossOrigin replaces the guard of NewServer, which checks origins on loopback. Only that guard needs the BaseContext.
	s.Handler, s.BaseContext = &crossOrigin{h, origins}, nil
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		// Connected gives each connection a cache for its credential.
		return access.Connected(connContext(ctx, c))
	}
	return s
}

// ServeHTTP implements http.Handler.
func (p *crossOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if len(p.origins) == 0 {
		r = allowAnyOrigin(h, r)
	} else if !p.allowListedOrigin(h, r) {
		problem := response.ProblemOf(&originRefused{"Origin"})
		problem.Send(w, r)
		return
	}
	if r.Method == http.MethodOptions {
		allowPreflight(h, r)
		w.WriteHeader(http.StatusNoContent)
		return
	}
	p.next.ServeHTTP(w, r)
}

// allowListedOrigin sets the response headers if the operator has listed the allowed origins. It returns false if the request comes
// from another origin.
func (p *crossOrigin) allowListedOrigin(h http.Header, r *http.Request) bool {
	h.Add("Vary", "Origin")
	origins := r.Header["Origin"]
	for _, origin := range origins {
		if !isOneOf(origin, p.origins) {
			return false
		}
	}
	if len(origins) > 0 {
		response.AllowPages(h, origins[0])
	}
	return true
}

// allowAnyOrigin opens the API to all origins, but not the web UI or the manual. It returns the request to serve.
func allowAnyOrigin(h http.Header, r *http.Request) *http.Request {
	if !strings.HasPrefix(r.URL.Path, "/v1") && !strings.HasPrefix(r.URL.Path, "/streams") {
		return r
	}
	response.AllowPages(h, "")
	origins := r.Header["Origin"]
	if len(origins) == 0 && r.Method == http.MethodPost {
		// No web page has sent this POST, and no cache passes the response to a POST on to a page. So omit this long header.
		delete(h, "Access-Control-Expose-Headers")
	}
	// While access control is being turned on (--transition), the node still serves requests without a credential. A page of
	// another site must not read those responses, so ForeignPage marks its request. Streams are exempt, because a node without
	// access control shows them to all pages, too.
	if len(origins) > 0 && !isLoopbackOrigin(origins[0]) && !streams.IsPath(r.URL.Path) {
		return r.WithContext(access.ForeignPage(r.Context()))
	}
	return r
}
