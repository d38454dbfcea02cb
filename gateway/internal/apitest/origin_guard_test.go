package apitest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/forwardedport"
)

// No page of another site reaches a node on loopback.
func TestPagesOfOtherSitesAreRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	for _, c := range []struct {
		name, method, path, host string
		headers                  []string
		refused                  string // the header that causes the rejection; empty: the request is accepted
	}{
		{"a form writes", "POST", "/v1/runs/r/events", "", []string{"Origin", "https://evil.example", "Content-Type", "text/plain"}, "Origin"},
		{"a page without an origin writes", "POST", "/v1/runs/r/events", "", []string{"Origin", "null"}, "Origin"},
		{"a page reads", "GET", "/v1/runs/r", "", []string{"Origin", "https://evil.example"}, "Origin"},
		{"a page reads a stream", "GET", "/v1/stream/_runs?offset=-1", "", []string{"Origin", "https://localhost.evil.example"}, "Origin"},
		{"a page asks first", "OPTIONS", "/v1/runs", "", []string{"Origin", "https://evil.example", "Access-Control-Request-Method", "POST"}, "Origin"},
		{"a page of a rebound name reads", "GET", "/v1/runs/r", "evil.example:4437", nil, "Host"},
		{"a page of a rebound name writes", "POST", "/v1/runs/r/events", "evil.example", []string{"Origin", "http://evil.example"}, "Host"},
		{"a picture", "GET", "/v1/runs", "", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "no-cors", "Sec-Fetch-Dest", "image"}, "Sec-Fetch-Site"},
		{"an old browser's form without an origin", "POST", "/v1/runs", "", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate"}, "Sec-Fetch-Site"},
		{"a link", "GET", "/v1/runs", "", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", "document"}, ""},
		{"the address bar", "GET", "/v1/runs", "localhost:4437", []string{"Sec-Fetch-Site", "none", "Sec-Fetch-Mode", "navigate"}, ""},
		{"the node's own page", "GET", "/v1/runs", "LOCALHOST:4437", []string{"Sec-Fetch-Site", "same-origin"}, ""},
		{"a program", "GET", "/v1/runs", "", nil, ""},
		{"a program in a container", "GET", "/v1/runs", "host.docker.internal:4437", nil, ""},
		{"a program that uses a forwarded address", "GET", "/v1/runs", "192.168.7.9:4437", nil, ""},
		{"a program that uses a name of /etc/hosts", "GET", "/v1/runs", "runlog:4437", nil, ""},
		{"a program that uses IPv6", "GET", "/v1/runs", "[::1]:4437", nil, ""},
	} {
		if c.host != "" {
			c.headers = append(c.headers, "Host", c.host)
		}
		r := h.do(c.method, c.path, "", c.headers...)
		if c.refused == "" {
			if r.status != 200 {
				t.Errorf("%s: %s", c.name, r)
			}
			continue
		}
		if r.status != 403 || r.json(t, "code") != "origin_refused" || r.json(t, "header") != c.refused || r.header.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: %s %v", c.name, r, r.header)
		}
	}
	if tail := h.get("/v1/runs/r").json(t, "tail"); tail != 1.0 {
		t.Errorf("a refused page has written: tail %v", tail)
	}
}

// Pages of a development server can use every route and read problems.
func TestPagesOfLoopbackOriginsAreServed(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, origin := range []string{"http://localhost:5173", "https://127.0.0.1:8443", "http://[::1]:3000", "http://app.localhost", "http://0.0.0.0:8000"} {
		for _, r := range h.routes() {
			path := strings.NewReplacer(":runId", "none", ":threadId", "none", ":name", "none", ":id", "none", "*name", "none").Replace(r.path)
			asked := h.must(204, "OPTIONS", path, "", "Origin", origin, "Access-Control-Request-Method", r.method, "Access-Control-Request-Headers", "content-type,x-trace")
			asked.want(t, "Access-Control-Allow-Origin", origin, "Access-Control-Allow-Headers", "content-type,x-trace", "Vary", "Origin")
			if !strings.Contains(asked.header.Get("Access-Control-Allow-Methods"), r.method) {
				t.Errorf("%s %s: pages may not send it: %v", r.method, path, asked.header)
			}
		}
		for _, path := range []string{"/v1/runs", "/v1/runs/none", "/nowhere", "/v1/stream/none", "/healthz"} {
			h.get(path, "Origin", origin, "Sec-Fetch-Site", "cross-site").want(t, "Access-Control-Allow-Origin", origin)
		}
	}
}

func TestOriginsAreAllowedByName(t *testing.T) {
	t.Parallel()
	var app gateway.Origin
	if err := app.UnmarshalText([]byte(" HTTPS://App.example.com:443/ ")); err != nil {
		t.Fatal(err)
	}
	h := start(t)
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = gateway.NewServer(h.gw, nil, app)
	srv.Start()
	defer srv.Close()
	h.srv.URL = srv.URL
	h.must(200, "GET", "/v1/runs", "", "Origin", "https://app.example.com").want(t, "Access-Control-Allow-Origin", "https://app.example.com")
	h.must(200, "GET", "/v1/runs", "", "Host", "app.example.com") // a proxy of that site passes its name on
	h.must(204, "OPTIONS", "/v1/runs", "", "Origin", "https://app.example.com", "Access-Control-Request-Private-Network", "true").
		want(t, "Access-Control-Allow-Private-Network", "true")
	h.problem(403, "origin_refused", "GET", "/v1/runs", "", "Origin", "https://other.example.com")
	for _, text := range []string{"", "app.example.com", "https://", "https://a.example/path", "null", "*"} {
		if err := new(gateway.Origin).UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q passes for an origin", text)
		}
	}
}

// Beyond loopback, the node can have any name. It still keeps the pages of other sites out.
func TestPagesBeyondLoopback(t *testing.T) {
	t.Parallel()
	var listed gateway.Origin
	if err := listed.UnmarshalText([]byte("https://app.example.com")); err != nil {
		t.Fatal(err)
	}
	s := gateway.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil, listed)
	for want, requests := range map[int][]struct{ origin, site string }{
		200: {
			{"", ""}, {"https://runlog.example.com", ""}, {"https://before-the-proxy.example.com", "same-origin"},
			{"https://app.example.com", "same-site"}, {"http://localhost:5173", "cross-site"},
		},
		403: {{"https://evil.example", "cross-site"}, {"https://evil.example", ""}, {"null", ""}, {"https://runlog.example.com:8443", "same-site"}},
	} {
		for _, c := range requests {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://runlog.example.com/v1/runs", http.NoBody)
			for name, value := range map[string]string{"Origin": c.origin, "Sec-Fetch-Site": c.site} {
				if value != "" {
					r.Header.Set(name, value)
				}
			}
			s.Handler.ServeHTTP(w, r)
			if shared := w.Header().Get("Access-Control-Allow-Origin") != ""; w.Code != want || shared != (want == 200 && c.origin != "") {
				t.Errorf("%+v: %d, %v", c, w.Code, w.Header())
			}
		}
	}
}

// A node in a container rejects the pages of other sites, and serves the other containers and its web UI.
func TestCheckOrigins(t *testing.T) {
	t.Parallel()
	var origin gateway.Origin
	if err := origin.UnmarshalText([]byte("https://app.example.com")); err != nil {
		t.Fatal(err)
	}
	s := gateway.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil, origin)
	ctx := forwardedport.Mark(t.Context(), "n1.example.com:4437")
	for want, requests := range map[int][]struct{ host, origin string }{
		200: {
			{"n1:4437", ""}, {"n1.runlog_default:4437", ""}, {"10.1.2.3:4437", ""}, {"n1.example.com:4437", ""},
			{"runlog-0.runlog-nodes:4437", ""}, {"runlog.default", ""}, {"runlog.prod.svc", ""}, {"runlog.prod.svc.cluster.local.:4437", ""},
			{"127.0.0.1:4438", "http://127.0.0.1:4438"}, {"127.0.0.1:4437", "http://localhost:5173"}, {"n1:4437", "http://n1:4437"},
			{"app.example.com", "https://app.example.com"},
		},
		403: {
			{"127.0.0.1:4437", "https://evil.example"}, {"127.0.0.1:4437", "null"}, {"n1:4437", "http://n1:8080"},
			{"127.0.0.1:4437", "http://192.0.2.1:4437"}, {"evil.example:4437", "http://evil.example:4437"},
			{"evil.example.com:4437", ""}, {"EVIL.EXAMPLE.COM.", ""}, {"runlog.svc.example.org", ""}, {"example.github.io", ""}, {"example.za", ""},
		},
	} {
		for _, c := range requests {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.host+"/v1/runs", http.NoBody)
			if c.origin != "" {
				r.Header.Set("Origin", c.origin)
			}
			if s.Handler.ServeHTTP(w, r); w.Code != want {
				t.Errorf("%+v: %d, want %d", c, w.Code, want)
			}
		}
	}
}
