package gateway

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/forwardedport"
)

// originGuard protects a node without access control from web pages of other sites. A browser that can reach the node
// would otherwise let any visited site read from the node and write to it.
//
// Other programs are not affected. They send neither Origin nor Sec-Fetch-Site, and they use an address or a
// name of this machine.
//
// It checks most on loopback and on a published port, which is one that a container or a similar system forwards to the
// node. There, programs and the web UI may also use the host names of the node's network. On other addresses, the node cannot
// know its names, so it checks only requests with an Origin.
type originGuard struct {
	next    http.Handler
	origins []Origin // allowed in addition to those of this machine
	self    string   // this machine's name
	logger  *slog.Logger
	logged  atomic.Int64 // when a rejection was last logged, in ns since 1970
}

func newOriginGuard(next http.Handler, logger *slog.Logger, origins []Origin) *originGuard {
	self, _ := os.Hostname() // on an error, the node has no other name
	return &originGuard{next: next, origins: origins, self: self, logger: logger}
}

// onLoopback is the context key that marks requests to a server on loopback.
type onLoopback struct{}

// markLoopback returns the context for the requests of a listener.
func markLoopback(l net.Listener) context.Context {
	ctx := context.Background()
	if a, ok := l.Addr().(*net.TCPAddr); ok && a.IP.IsLoopback() {
		ctx = context.WithValue(ctx, onLoopback{}, true)
	}
	return ctx
}

// varyOrigin tells caches that the response depends on the page's origin.
var varyOrigin = []string{"Origin"}

// ServeHTTP implements http.Handler.
func (g *originGuard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	check := g.check
	if _, isPublished := forwardedport.Address(r.Context()); !isPublished && r.Context().Value(onLoopback{}) == nil {
		if r.Header["Origin"] == nil {
			g.next.ServeHTTP(w, r)
			return
		}
		check = g.checkUnderAnyName
	}
	h := w.Header()
	h["Vary"] = varyOrigin
	if rejection := check(r); rejection != nil {
		g.log(r, rejection)
		p := response.ProblemOf(rejection)
		p.Send(w, r)
		return
	}
	if origin := r.Header["Origin"]; len(origin) > 0 {
		response.AllowPages(h, origin[0])
		if r.Method == http.MethodOptions {
			allowPreflight(h, r)
			w.WriteHeader(http.StatusNoContent)
			return
		}
	}
	g.next.ServeHTTP(w, r)
}

// allowPreflight responds to a preflight request, with which a browser asks whether a page may send a request.
func allowPreflight(h http.Header, r *http.Request) {
	response.AllowRequests(h)
	if requested := r.Header["Access-Control-Request-Headers"]; len(requested) > 0 {
		h["Access-Control-Allow-Headers"] = requested // pages may add headers that no handler reads, such as traceparent
	}
	if r.Header.Get("Access-Control-Request-Private-Network") == "true" {
		h.Set("Access-Control-Allow-Private-Network", "true")
	}
	h.Set("Access-Control-Max-Age", "600")
}

// check returns the reason why a request is rejected, or nil.
func (g *originGuard) check(r *http.Request) *originRefused {
	// Three headers can show that another site's page has sent the request. First, Host has a name that a site could own.
	host := hostname(r.Host)
	advertised, isPublished := forwardedport.Address(r.Context())
	known := g.knowsHost(host) || isPublished && (strings.EqualFold(host, hostname(advertised)) || isPrivateName(host))
	if !known {
		return &originRefused{"Host"}
	}
	// Second, Origin names a page that is not the node's own web UI, not from this machine, and not allowed by --origins.
	origins := r.Header["Origin"]
	for _, o := range origins {
		if ownPage := isPublished && isOriginOf(r.Host, o); !ownPage && !g.allows(o) {
			return &originRefused{"Origin"}
		}
	}
	// Third, a browser sends no Origin for an image or a script tag, but marks the request as cross-site.
	if len(origins) == 0 && r.Header.Get("Sec-Fetch-Site") == "cross-site" && !navigates(r) {
		return &originRefused{"Sec-Fetch-Site"}
	}
	return nil
}

// checkUnderAnyName is [originGuard.check] for a node that can have any host name, as behind a proxy.
func (g *originGuard) checkUnderAnyName(r *http.Request) *originRefused {
	// Only the browser sets this header. It recognises the node's own page also if a proxy has changed Host.
	if r.Header.Get("Sec-Fetch-Site") == "same-origin" {
		return nil
	}
	for _, o := range r.Header["Origin"] {
		if !isOriginOf(r.Host, o) && !g.allows(o) {
			return &originRefused{"Origin"}
		}
	}
	return nil
}

// allows reports whether the pages of another origin than the node's may use it.
func (g *originGuard) allows(origin string) bool {
	return isLoopbackOrigin(origin) || isOneOf(origin, g.origins)
}

// isOriginOf reports whether an origin has this host and port.
func isOriginOf(host, origin string) bool {
	_, site, _ := strings.Cut(origin, "://")
	return strings.EqualFold(site, host)
}

// navigates reports whether the request comes from a link that somebody follows. The page with the link cannot
// read the response.
func navigates(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Mode") == "navigate" && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// containerHosts are the names with which containers reach the machine that they run on. No site can have
// these names, because .internal is reserved for private use.
var containerHosts = []string{"host.docker.internal", "host.containers.internal"}

// knowsHost reports whether the request's host name is one that no other site can have. A site could let its
// own name resolve to 127.0.0.1 (DNS rebinding). Then the browser would treat its pages and the node as one
// origin. Addresses are safe: a page from an address was served by the machine with that address. Names
// without a dot, such as those in /etc/hosts, are safe too, because sites have names below a top-level domain.
func (g *originGuard) knowsHost(host string) bool {
	if !strings.Contains(strings.TrimSuffix(host, "."), ".") || isLoopbackHost(host) {
		return true
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return strings.EqualFold(host, g.self) || slices.Contains(containerHosts, strings.ToLower(host)) ||
		slices.ContainsFunc(g.origins, func(o Origin) bool { return strings.EqualFold(o.host, host) })
}

// sampleDomains are the reserved top-level domains of examples and tests. They are treated like those of public sites.
var sampleDomains = []string{"example", "invalid", "test"}

// isPrivateName reports whether nobody can register a name, because the internet lacks its top-level domain. Examples are
// runlog-0.runlog-nodes and runlog.default.svc.cluster.local.
func isPrivateName(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	suffix, public := publicsuffix.PublicSuffix(host)
	// An unknown top-level domain gives a suffix of one label that is not public. A suffix with a dot is a listed domain, such as
	// github.io. A suffix of two letters is a country: the public suffix list has some countries only with their second level.
	return !public && !strings.Contains(suffix, ".") && len(suffix) > 2 && !slices.Contains(sampleDomains, suffix)
}

// logEvery is the shortest time between two logged rejections. Browsers hide the reason from the page and its
// developer, so the log must have it.
const logEvery = 10 * time.Second

func (g *originGuard) log(r *http.Request, rejection *originRefused) {
	now, last := time.Now().UnixNano(), g.logged.Load()
	if now-last < int64(logEvery) || !g.logged.CompareAndSwap(last, now) {
		return
	}
	g.logger.Warn("a web page's request was refused", "reason", rejection.Error(), "origin", r.Header.Get("Origin"), "host", r.Host)
}

// originRefused names the header that shows that another site's page sent the request.
type originRefused struct {
	Header string `json:"header"`
}

// Error returns what to do.
func (e *originRefused) Error() string {
	switch e.Header {
	case "Host":
		return "the Host header has a name that is not this machine's; use localhost or an address, or name the page's origin with --origins"
	case "Origin":
		return "a web page of another site sent the request; serve the page from localhost, or name its origin with --origins"
	}
	return "a web page of another site sent the request; only pages from localhost, and those named with --origins, may use this node"
}

// Problem returns the problem's code and fields.
func (e *originRefused) Problem() (code string, fields any) { return response.CodeOriginRefused, e }
