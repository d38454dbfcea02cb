package tracing

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metric "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel/sdk/resource"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/internal/traceparent"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sendRuns sends a run with one span of each size to a collector. It returns the counters and the log.
func sendRuns(t *testing.T, respond http.HandlerFunc, sizes ...int) (exported, refused int, log string) {
	server := httptest.NewServer(respond)
	defer server.Close()
	var logged bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&logged, nil))
	to, err := newCollector(t.Context(), server.URL, logger)
	check(t, err)
	e, err := (&Tracer{collector: to, logger: logger, resource: resource.Empty()}).newExporter(Runs{Registerer: prometheus.NewRegistry()})
	check(t, err)
	var runs [][]*otlp.Span
	for _, size := range sizes {
		runs = append(runs, []*otlp.Span{{Name: strings.Repeat("x", size)}})
	}
	check(t, e.send(t.Context(), runs))
	value := func(c prometheus.Counter) int {
		var m metric.Metric
		check(t, c.Write(&m))
		return int(m.Counter.GetValue())
	}
	return value(e.exported), value(e.dropped.WithLabelValues(droppedRefused)), logged.String()
}

// TestLimitOfAProxy: only a span that is too large by itself is lost, and none arrives twice.
func TestLimitOfAProxy(t *testing.T) {
	t.Parallel()
	var arrived atomic.Int64
	exported, refused, _ := sendRuns(t, func(w http.ResponseWriter, r *http.Request) {
		var data otlp.TracesData
		switch body, _ := io.ReadAll(r.Body); {
		case len(body) > 1<<20 || proto.Unmarshal(body, &data) != nil:
			t.Errorf("a request has %d bytes", len(body))
		case len(body) > 100_000:
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		default:
			arrived.Add(int64(len(data.ResourceSpans[0].ScopeSpans[0].Spans)))
		}
	}, 90_000, 10, 900_000, 60_000, 60_000)
	if exported != 4 || refused != 1 || arrived.Load() != 4 {
		t.Errorf("%d exported, %d refused, %d arrived", exported, refused, arrived.Load())
	}
}

func TestWhatCountsAsExported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status            int
		contentType, body string
		exported          int
		log               string
	}{
		{200, "application/x-protobuf", "\x0a\x00", 1, ""},
		{200, "application/x-protobuf", "\x0a\x0b\x08\x01\x12\x07too old", 0, "too old"},
		{200, "application/x-protobuf", "\x0a\x09\x12\x07careful", 1, "careful"},
		{200, "application/json", `{"partialSuccess":{"rejectedSpans":"1","errorMessage":"too old"}}`, 0, "too old"},
		{202, "text/plain", "OK", 1, ""},
		{400, "application/x-protobuf", "\x08\x03\x12\x07no name", 0, "no name"},
		{400, "application/json", `{"code":3,"message":"no name"}`, 0, "no name"},
		{400, "text/plain", "no name", 0, "no name"},
		{404, "text/plain", "", 0, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"},
		{302, "text/html", "", 0, "302"},
	} {
		var requests atomic.Int64
		exported, refused, log := sendRuns(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Content-Type", c.contentType)
			w.Header().Set("Location", "/login")
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}, 1)
		if exported != c.exported || refused != 1-c.exported || requests.Load() != 1 || !strings.Contains(log, c.log) || c.log == "" && log != "" {
			t.Errorf("%+v: %d exported, %d refused, %d requests: %s", c, exported, refused, requests.Load(), log)
		}
	}
}

func TestErrorsHaveNoSecrets(t *testing.T) {
	t.Parallel()
	for _, status := range []int{0, 401, 503} {
		synctest.Test(t, func(t *testing.T) {
			to, err := newCollector(t.Context(), "http://secret:secret@collector.invalid/secret?key=secret", nil)
			check(t, err)
			to.http.Transport = &scriptedCollector{statuses: []int{status}}
			if err := to.deliver(t.Context(), &otlp.TracesData{}); err == nil || strings.Contains(err.Error(), "secret") {
				t.Errorf("%d: %v", status, err)
			}
		})
	}
}

func TestRetryAfterOutlastsARequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		to, err := newCollector(t.Context(), "http://collector.invalid", nil)
		check(t, err)
		to.http.Transport = &scriptedCollector{statuses: []int{429, 200}, retryAfter: "100"}
		began := time.Now()
		for to.deliver(t.Context(), &otlp.TracesData{}) != nil {
			continue
		}
		if waited := time.Since(began); waited != 100*time.Second {
			t.Errorf("the next request came after %s", waited)
		}
	})
}

func TestSettingsOfTheEnvironment(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, err := gzip.NewReader(r.Body)
		if _, password, _ := r.BasicAuth(); err != nil || password != "p" || r.Header.Get("Tenant") != "traces" || r.RequestURI != "/v1/traces?a=b" {
			t.Errorf("%s %v: %v", r.RequestURI, r.Header, err)
		}
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	check(t, err)
	file := filepath.Join(t.TempDir(), "both.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	check(t, os.WriteFile(file, append(certificate, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	for name, value := range map[string]string{
		"HEADERS": "tenant=all", "TRACES_HEADERS": "tenant=traces", "COMPRESSION": "gzip", "TIMEOUT": "60000",
		"CERTIFICATE": file, "CLIENT_CERTIFICATE": file, "CLIENT_KEY": file,
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_"+name, value)
	}
	to, err := newCollector(t.Context(), "https://u:p@"+server.Listener.Addr().String()+"?a=b", nil)
	check(t, err)
	check(t, to.deliver(t.Context(), &otlp.TracesData{}))
	if to.http.Timeout != time.Minute {
		t.Errorf("the timeout is %s", to.http.Timeout)
	}
}

func TestMistypedHeaderStaysSecret(t *testing.T) {
	for _, typo := range []string{"Authorization: Basic secret==", "Authorization secret", "key=secret%0A"} {
		t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", typo)
		if _, err := newCollector(t.Context(), "http://collector.invalid", nil); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", typo, err)
		}
	}
}

func TestQuotedCredentialStaysSecret(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Bearer%20secret,tenant=1")
	for _, status := range []int{200, 400} {
		_, _, log := sendRuns(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"message":"401 for secret","partialSuccess":{"errorMessage":"401 for secret"}}`)
		}, 1)
		if !strings.Contains(log, "401 for …") || strings.Contains(log, "secret") {
			t.Errorf("%d: %s", status, log)
		}
	}
	req := httptest.NewRequest(http.MethodPost, "http://u:password@collector.invalid/?key=se%2Fcret", nil)
	if got := withoutSecrets("password, se/cret, /?key=se%2Fcret", req); got != "…, …, /?…" {
		t.Errorf("the parts of a URL become %q", got)
	}
	if got := withoutSecrets("Basic dTpwYXNzd29yZA==", req); got != "Basic …" {
		t.Errorf("the header for the URL's password becomes %q", got)
	}
	req.Header.Set("Authorization", "Bearer password:more")
	if got := withoutSecrets("password:more", req); got != "…" {
		t.Errorf("a token that contains another value becomes %q", got)
	}
}

func TestOwnPathOfACollector(t *testing.T) {
	for _, c := range []struct {
		endpoint, want string
		warns          bool
	}{
		{"", "/otel/v1/traces", false},
		{"http://collector.invalid/ingest?a=b", "/ingest?a=b", false},
		{"http://collector.invalid", "/otel/v1/traces", false},
		{"http://other.invalid/ingest", "/otel/v1/traces", true},
		{"/ingest", "/otel/v1/traces", true},
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", c.endpoint)
		var log strings.Builder
		u, err := endpointSetting("http://collector.invalid/otel", slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil || u.String() != "http://collector.invalid"+c.want || strings.Contains(log.String(), "is ignored") != c.warns {
			t.Errorf("%s: %v, %v, %s", c.endpoint, u, err, &log)
		}
	}
}

func TestSamplerWithARatio(t *testing.T) {
	t.Setenv("OTEL_TRACES_SAMPLER", "traceidratio")
	t.Setenv("OTEL_TRACES_SAMPLER_ARG", "0.25")
	s, sampled := newSampler(), 0
	for n := range 400 {
		if s.samples(t.Context(), traceparent.Root(strings.Repeat("r", n))) {
			sampled++
		}
	}
	if sampled < 70 || sampled > 130 {
		t.Errorf("%d of 400 runs are sampled", sampled)
	}
}
