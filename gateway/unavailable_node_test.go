package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestSuspended(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	reg.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "some_gauge"}))
	h := Suspended(func() string { return "3 MiB free" }, reg, nil)
	for _, c := range []struct {
		method, path string
		status       int
		body, retry  string
	}{
		{"GET", "/healthz", 200, `{"status":"suspended"}`, ""},
		{"GET", "/readyz", 503, `{"ready":false,"checks":[{"name":"disk","ok":false,"detail":"3 MiB free"}]}`, "1"},
		{"GET", "/metrics", 200, "some_gauge 0", ""},
		{"POST", "/v1/runs/r/events", 503, `"code":"no_space"`, "1"},
		{"GET", "/v1/runs/a%2Fb/events", 503, "3 MiB free", "1"},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(c.method, c.path, http.NoBody))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) || w.Header().Get("Retry-After") != c.retry {
			t.Errorf("%s %s: %d %v %s", c.method, c.path, w.Code, w.Header(), w.Body)
		}
	}
}

// Pages of other origins can see that a closed node rejects a request for a stream, and when to try again.
func TestUnavailableNodesRespondToBrowsers(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	for _, h := range []http.Handler{Repairing(func() string { return "damaged" }, reg, nil), Suspended(func() string { return "full" }, reg, nil)} {
		for path, seen := range map[string]string{"/v1/stream/s": "*", "/streams/runs/r": "*", "/v1/runs/r": ""} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", path, http.NoBody))
			if got := w.Header().Get("Access-Control-Allow-Origin"); w.Code != 503 || got != seen {
				t.Errorf("%s: %d, for origins %q, want %q", path, w.Code, got, seen)
			}
		}
	}
}

// A node under repair is alive but not ready, and rejects all requests.
func TestRepairing(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	reg.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "anything"}))
	h := Repairing(func() string { return `the "state" is damaged` }, reg, nil)
	for path, want := range map[string]struct {
		status int
		body   string
	}{
		"/healthz":           {200, `"ok"`},
		"/metrics":           {200, "anything 0"},
		"/readyz":            {503, `{"ready":false,"checks":[{"name":"repair","ok":false,"detail":"the \"state\" is damaged"}]}`},
		"/v1/runs/r/events":  {503, `"code":"unavailable"`},
		"/v1/stream/a/plain": {503, "ask one of them"},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if w.Code != want.status || !strings.Contains(w.Body.String(), want.body) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
