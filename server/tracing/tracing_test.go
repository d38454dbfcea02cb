package tracing

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	api "go.opentelemetry.io/otel/trace"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
)

// fakeNode writes every append at offset 7, and reads one event there.
type fakeNode struct {
	gateway.Log
	gateway.Reader
}

func (fakeNode) Propose(context.Context, command.Command) (command.Result, error) {
	return command.Result{Appended: command.Appended{FirstOffset: 7, Tail: 8}}, nil
}

func (fakeNode) Records(context.Context, event.RunID, event.Offset, int, int) (event.Page, error) {
	return event.Page{Records: []event.Record{{Offset: 7}}}, nil
}

// TestFromAppendToTail: the spans of a traced append and of its reads on two nodes belong to the caller's trace. A tail on
// one node reads before the node learns of the trace, and a tail on the other one afterwards.
func TestFromAppendToTail(t *testing.T) {
	t.Parallel()
	const caller = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	here, there := tracetest.NewSpanRecorder(), tracetest.NewSpanRecorder()
	writer, reader := newTracer(here, "n1", "v1"), newTracer(there, "n2", "v1")
	writer.ShareWith(reader.Learn)
	wrap := func(t *Tracer) gateway.Config {
		c := gateway.Config{Log: fakeNode{}, Reader: fakeNode{}}
		t.Wrap(&c)
		return c
	}
	w, r := wrap(writer), wrap(reader)
	tail := func(c gateway.Config, run event.RunID) {
		if _, err := c.Reader.Records(t.Context(), run, 7, 1, 1); err != nil {
			t.Fatal(err)
		}
	}
	server := writer.Handler(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		if _, err := w.Log.Propose(req.Context(), &command.Append{Run: "r"}); err != nil {
			t.Error(err)
		}
	}))
	post := func(traceparent string) {
		req := httptest.NewRequest("POST", "/v1/runs/r/events", nil)
		req.Header.Set("traceparent", traceparent)
		server.ServeHTTP(httptest.NewRecorder(), req)
	}

	tail(r, "r")
	tail(r, "other")
	post("")
	post(caller[:len(caller)-1] + "0") // the caller does not record this trace
	post(caller)
	tail(w, "r")
	if err := writer.Close(); err != nil { // now everything is shared
		t.Fatal(err)
	}

	parents := map[string]string{}
	names := map[string]int{}
	for _, s := range append(here.Ended(), there.Ended()...) {
		names[s.Name()]++
		parents[s.SpanContext().SpanID().String()] = s.Name()
		if got := s.SpanContext().TraceID().String(); got != caller[3:35] {
			t.Errorf("%s belongs to trace %s", s.Name(), got)
		}
	}
	if len(names) != 3 || names["POST"] != 1 || names["write Append"] != 1 || names["deliver"] != 2 {
		t.Errorf("spans: %v", names)
	}
	for _, s := range append(here.Ended(), there.Ended()...) {
		want := map[string]string{"POST": "", "write Append": "POST", "deliver": "write Append"}[s.Name()]
		if got := parents[s.Parent().SpanID().String()]; got != want {
			t.Errorf("the parent of %s is %q, want %q", s.Name(), got, want)
		}
	}
}

// TestCollector: the collector gets the spans, with the headers of the environment.
func TestCollector(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20x, tenant = a")
	got := make(chan *otlp.TracesData, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		data := new(otlp.TracesData)
		if err = errors.Join(err, proto.Unmarshal(b, data)); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Bearer x" || r.Header.Get("Tenant") != "a" {
			t.Errorf("%s %v: %v", r.URL, r.Header, err)
		}
		got <- data
	}))
	defer server.Close()
	tracer, err := Start(t.Context(), server.URL, "n1", "v1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	req := httptest.NewRequest("GET", "/v1/runs", nil)
	req.Header.Set("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	tracer.Handler(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), req)
	if err := tracer.Close(); err != nil {
		t.Fatal(err)
	}
	span := (<-got).ResourceSpans[0].ScopeSpans[0].Spans[0]
	if span.Name != "GET" || hex.EncodeToString(span.ParentSpanId) != "b7ad6b7169203331" {
		t.Errorf("%v", span)
	}
}

// export sends a span for each path through a tracer, and returns the one batch that the collector gets.
func export(t *testing.T, paths ...string) *otlp.ResourceSpans {
	t.Helper()
	got := make(chan *otlp.TracesData, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		data := new(otlp.TracesData)
		if err = errors.Join(err, proto.Unmarshal(b, data)); err != nil {
			t.Error(err)
		}
		got <- data
	}))
	defer server.Close()
	tracer, err := Start(t.Context(), server.URL, "n1", "v1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	handler := tracer.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		api.SpanFromContext(r.Context()).SetStatus(codes.Error, r.URL.Path) // as an error that quotes an id
	}))
	for _, path := range paths {
		req := httptest.NewRequest("GET", path, nil)
		req.Header.Set("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
		handler.ServeHTTP(httptest.NewRecorder(), req)
	}
	if err := errors.Join(tracer.provider.ForceFlush(t.Context()), tracer.Close()); err != nil || len(got) == 0 {
		t.Fatalf("the collector got nothing: %v", err)
	}
	return (<-got).ResourceSpans[0]
}

// TestInvalidUTF8: invalid bytes in any text are replaced, and no span is lost.
func TestInvalidUTF8(t *testing.T) {
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "team=%FF")
	spans := export(t, "/good", "/bad%FF").ScopeSpans[0].Spans
	if len(spans) != 2 || spans[0].Status.Message != "/good" || spans[1].Status.Message != "/bad\uFFFD" {
		t.Errorf("%v", spans)
	}
}

// TestServiceOfEnvironment: the standard variables have priority over the node's own attributes.
func TestServiceOfEnvironment(t *testing.T) {
	for _, c := range []struct{ name, attributes, want string }{
		{"", "", "runlog n1"},
		{"mine", "", "mine n1"},
		{"", "service.name=listed,service.instance.id=pod-0", "listed pod-0"},
		{"mine", "service.name=listed", "mine n1"},
	} {
		t.Setenv("OTEL_SERVICE_NAME", c.name)
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", c.attributes)
		got := map[string]string{}
		for _, a := range export(t, "/").Resource.Attributes {
			got[a.Key] = a.Value.GetStringValue()
		}
		if got["service.name"]+" "+got["service.instance.id"] != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// scriptedCollector is a collector that responds with one status after the other, and repeats the last one. 0 is a broken connection.
type scriptedCollector struct {
	statuses   []int
	retryAfter string
	requests   int
}

func (a *scriptedCollector) RoundTrip(*http.Request) (*http.Response, error) {
	status := a.statuses[min(a.requests, len(a.statuses)-1)]
	a.requests++
	if status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {a.retryAfter}}, Body: http.NoBody}, nil
}

// TestRetry: a batch is sent again after the responses that OTLP calls retryable, not earlier than the collector asks, and
// only until the tracer is closed.
func TestRetry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		scriptedCollector
		requests int
		least    time.Duration
		arrives  bool
	}{
		{scriptedCollector{statuses: []int{503, 429, 502, 504, 0, 200}}, 6, 0, true},
		{scriptedCollector{statuses: []int{503, 200}, retryAfter: "7"}, 2, 7 * time.Second, true},
		{scriptedCollector{statuses: []int{429, 200}, retryAfter: "Sat, 01 Jan 2000 00:00:09 GMT"}, 2, 9 * time.Second, true},
		{scriptedCollector{statuses: []int{400}}, 1, 0, false},
		{scriptedCollector{statuses: []int{500}}, 1, 0, false},
		{scriptedCollector{statuses: []int{503}, retryAfter: "3600"}, 1, 25 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			open, cancel := context.WithTimeout(t.Context(), 25*time.Second)
			defer cancel()
			to, err := newCollector(open, "http://collector.invalid", slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			to.http.Transport = &c.scriptedCollector
			began := time.Now()
			err = to.deliver(t.Context(), &otlp.TracesData{})
			if (err == nil) != c.arrives || c.scriptedCollector.requests != c.requests || time.Since(began) < c.least {
				t.Errorf("%v: %d requests in %s: %v", c.statuses, c.scriptedCollector.requests, time.Since(began), err)
			}
		})
	}
}
