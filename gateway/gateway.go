package gateway

import (
	"fmt"
	"log/slog"
	"net/http"
	"sync"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/streams"
)

// Gateway is the HTTP API of one node, as an http.Handler. It routes requests to the resources of the API, each of which is a
// group of routes. It turns their errors into problems, which are error responses in JSON (RFC 9457).
type Gateway struct {
	resources    []resource
	log          Log
	logger       *slog.Logger
	metrics      *metrics
	onResponse   func(r *http.Request, route string, status int)
	allowedNames []string        // see Config.AllowedNames
	access       *access.Checker // nil: everybody may do everything

	plain      http.Handler // Gin
	compressed http.Handler // Gin behind gzip and zstd

	live     *flow.Live
	draining chan struct{} // closed by Drain
	drain    sync.Once
}

// New returns the API of the node in cfg. The caller opens and closes the node.
func New(cfg Config) (*Gateway, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	g := &Gateway{log: cfg.Log, logger: cfg.Logger, access: cfg.Access, onResponse: cfg.OnResponse, allowedNames: cfg.AllowedNames, draining: make(chan struct{})}
	if g.metrics, err = newMetrics(cfg.Registry); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	g.live, err = flow.New(flow.Config{
		MaxTails: cfg.MaxTails, Heartbeat: cfg.Heartbeat, FlushTimeout: cfg.FlushTimeout,
		Drain: g.draining, Logger: cfg.Logger, Registry: cfg.Registry,
	})
	if err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	if g.resources, err = resources(&cfg, g.metrics, g.live); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	engine, err := g.newEngine()
	if err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	g.plain = engine
	if g.compressed, err = compress(engine); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	return g, nil
}

// ServeHTTP serves one request.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = withSentPath(w, r) // a proxy can have decoded a "%2F" in an id
	next := g.plain
	if wantsCompression(r) {
		next = g.compressed
	}
	// In HTTP/1.0, a response that is cut off would look complete: see http10.go.
	if !r.ProtoAtLeast(1, 1) && r.Method == http.MethodGet {
		serveUnframed(next, w, r)
		return
	}
	next.ServeHTTP(w, r)
}

// Drain ends every tail between two events and makes the readiness check fail. Other requests continue. Call
// it before http.Server.Shutdown, which waits for the tails. Drain itself does not wait.
func (g *Gateway) Drain() {
	g.drain.Do(func() { close(g.draining) })
}

// DismissReadersWhile disconnects live readers and long polls whenever this node is stale, so that they try another
// node. It returns after Drain.
func (g *Gateway) DismissReadersWhile(stale func() bool) { g.live.DismissWhile(stale) }

// newEngine returns Gin with every route.
func (g *Gateway) newEngine() (*gin.Engine, error) {
	defer silenceGin()() // Gin would print each route. The outer call restores its mode
	e := gin.New()
	// Ids can contain "/", "%", "+" and any other character. So Gin matches the path segments as they were
	// sent, and request.PathID decodes them once. Gin's own decoding would change "+" to a space.
	e.UseEscapedPath = true
	e.UnescapePathValues = false
	e.RedirectTrailingSlash = false
	e.HandleMethodNotAllowed = true
	if err := e.SetTrustedProxies(nil); err != nil {
		return nil, err
	}
	for _, r := range g.routes() {
		if r.needs == nil {
			return nil, fmt.Errorf("route %s %s does not declare what it needs", r.method, r.path)
		}
		h := g.handle(r.method+" "+r.path, g.guarded(&r))
		e.Handle(r.method, r.path, h)
		if r.method == http.MethodGet {
			e.Handle(http.MethodHead, r.path, h) // net/http does not send the body
		}
	}
	e.NoRoute(g.handle("unknown", func(*gin.Context) error { return response.ErrNoRoute }))
	e.NoMethod(g.handle("unknown", func(c *gin.Context) error {
		if streams.IsPath(c.Request.URL.Path) {
			streams.BrowserHeaders(c.Writer.Header())
		}
		return response.ErrNoMethod
	}))
	return e, nil
}
