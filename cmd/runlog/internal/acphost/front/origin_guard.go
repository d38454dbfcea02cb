package front

import (
	"mime"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Guard rejects requests from web pages of other origins, because an agent can run commands. Browsers name the
// page's origin in the request, and send JSON to another origin only with permission, which Guard never gives.
//
// onLoopback says that the server listens only on a loopback address. The Host header must then name this machine. This
// prevents DNS rebinding, in which a site lets its own name resolve to this machine, and so counts as the same origin.
func Guard(onLoopback bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case onLoopback && !loopbackName(r.Host):
			reject(w, http.StatusForbidden, "the Host header must name this machine: localhost, 127.0.0.1 or [::1]")
		case isCrossOrigin(r):
			reject(w, http.StatusForbidden, "web pages of another origin cannot use the agent")
		case r.Method == http.MethodPost && !isJSON(r):
			reject(w, http.StatusUnsupportedMediaType, "the Content-Type must be application/json")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func reject(w http.ResponseWriter, status int, why string) { http.Error(w, why, status) }

func loopbackName(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.ToLower(strings.Trim(host, "[]")), ".")
	ip := net.ParseIP(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || ip != nil && ip.IsLoopback()
}

// isCrossOrigin reports whether a browser sends the request for a web page of another origin. Other programs do not send
// an origin.
func isCrossOrigin(r *http.Request) bool {
	// Current browsers say in Sec-Fetch-Site where a request comes from. "none" means that the user has entered the address.
	// Without this header, the header Origin decides.
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "":
	default:
		return true
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return false
	}
	u, err := url.Parse(origin)
	return err != nil || !strings.EqualFold(u.Host, r.Host)
}

func isJSON(r *http.Request) bool {
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return err == nil && kind == "application/json"
}
