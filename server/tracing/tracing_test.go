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

	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
)

// fakeNode writes every append at offset 7, and reads one event there.
type fakeNode struct {
	gateway.Log
	gateway.Reader
}

func (fakeNode) Propose(context.Context, event.Command) (event.Result, error) {
	return event.Result{Appended: event.Appended{FirstOffset: 7, Tail: 8}}, nil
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
		if _, err := w.Log.Propose(req.Context(), &event.Append{Batch: event.Batch{Run: "r"}}); err != nil {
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
