//go:build e2e

package tracing_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/traceparent"
)

const (
	requestTrace = "0af7651916cd43dd8448eb211c80319c"
	requestSpan  = "b7ad6b7169203331"
	request      = "00-" + requestTrace + "-" + requestSpan + "-01"
)

// span is what the tests need from a span of OTLP.
type span struct {
	*otlp.Span
	trace, id, parent string
	texts             map[string]string
}

// stage is a cluster that exports its runs, with its collector.
type stage struct {
	*testcluster.Cluster
	t      *testing.T
	client *client.Client
	status atomic.Int32 // of the collector's responses. 0: it accepts the spans

	mu    sync.Mutex
	spans []span
}

// spanKey stands for the current span of OpenTelemetry.
type spanKey struct{}

func inSpan(ctx context.Context, header string) context.Context {
	return context.WithValue(ctx, spanKey{}, header)
}

func currentSpan(ctx context.Context) string {
	header, _ := ctx.Value(spanKey{}).(string)
	return header
}

func newStage(t *testing.T, start func(testing.TB, ...testcluster.Option) *testcluster.Cluster, nodes ...string) *stage {
	s := &stage{t: t}
	collector := httptest.NewServer(s)
	t.Cleanup(collector.Close)
	s.Cluster = start(t, func(_ int, cfg *testcluster.Config) { cfg.Traces, cfg.TraceRuns = collector.URL, true })
	cfg := client.Config{
		HTTPClient: s.HTTP, RetryFor: time.Minute,
		Inject:  func(ctx context.Context, h http.Header) { h.Set("traceparent", currentSpan(ctx)) },
		Extract: func(ctx context.Context, h http.Header) context.Context { return inSpan(ctx, h.Get("traceparent")) },
	}
	for _, id := range nodes {
		cfg.Servers = append(cfg.Servers, "http://"+id+".http")
	}
	s.client = must(client.New(cfg))
	return s
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s *stage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if status := s.status.Load(); status != 0 || err != nil {
		w.WriteHeader(max(int(status), http.StatusBadRequest))
		return
	}
	var data otlp.TracesData
	if err := proto.Unmarshal(body, &data); err != nil {
		s.t.Error(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range data.ResourceSpans[0].ScopeSpans[0].Spans {
		texts := map[string]string{}
		for _, a := range one.Attributes {
			texts[a.Key] = a.Value.GetStringValue()
		}
		s.spans = append(s.spans, span{one, hex.EncodeToString(one.TraceId), hex.EncodeToString(one.SpanId), hex.EncodeToString(one.ParentSpanId), texts})
	}
}

// having returns the spans so far whose attribute has a value.
func (s *stage) having(key, value string) []span {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.spans), func(one span) bool { return one.texts[key] != value })
}

// run waits for the span of a run.
func (s *stage) run(id event.RunID) (found span) {
	s.t.Helper()
	await.Until(s.t, "the span of "+string(id), func() bool {
		for _, found = range s.having("runlog.kind", "run") {
			if found.texts["runlog.run"] == string(id) {
				return true
			}
		}
		return false
	})
	return found
}

// send returns the response to a request that must succeed.
func (s *stage) send(node, method, path, header, body string) string {
	s.t.Helper()
	req := must(http.NewRequestWithContext(s.t.Context(), method, "http://"+node+".http"+path, strings.NewReader(body)))
	req.Header = http.Header{"Traceparent": {header}, "Content-Type": {"application/json"}}
	resp := must(s.HTTP.Do(req))
	defer resp.Body.Close()
	response := string(must(io.ReadAll(resp.Body)))
	if resp.StatusCode/100 != 2 {
		s.t.Fatalf("%s: %s", path, response)
	}
	return response
}

// write creates and ends a run with one append.
func (s *stage) write(node, id, header string) {
	s.t.Helper()
	ids := `"threadId":"` + id + `","runId":"` + id + `"}`
	s.send(node, "POST", "/v1/runs/"+id+"/events", header, `[{"type":"RUN_STARTED",`+ids+`,{"type":"RUN_FINISHED",`+ids+`]`)
}

func (s *stage) serve(name event.AgentName, agent steps.Agent) {
	ctx, stop := context.WithCancel(s.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { _ = steps.Host{Agent: name, LeaseMs: 60_000}.Serve(ctx, s.client, agent) }) // it ends with ctx
	s.t.Cleanup(func() { stop(); serving.Wait() })
}

func TestOneTraceForARequest(t *testing.T) {
	t.Parallel()
	s := newStage(t, testcluster.StartOne, "n1")
	ctx := t.Context()
	seen, began := make(chan string, 3), make(chan struct{})
	s.serve("child", func(ctx context.Context, _ event.Run) error {
		seen <- currentSpan(ctx)
		return nil
	})
	agent := func(ctx context.Context) error {
		_, err := steps.Do(ctx, "work", func(ctx context.Context, step *steps.Step) (int, error) {
			if seen <- currentSpan(ctx); step.Attempt == 1 {
				close(began)
				<-ctx.Done()
			}
			return 1, ctx.Err()
		})
		if err == nil {
			err = steps.Sleep(ctx, "nap", time.Millisecond)
		}
		if err == nil {
			_, err = steps.Call[any](ctx, "ask", steps.Child{Agent: "child"})
		}
		return err
	}
	first := must(s.client.Start(inSpan(ctx, request), client.NewRun{RunID: "r", Holder: "a", LeaseMs: 60_000, Metadata: json.RawMessage(`{"n":12345678901234567890}`)}))
	if got, want := string(first.Run().Metadata), `{"n":12345678901234567890,"runlog.traceparent":"`+request+`"}`; got != want {
		t.Errorf("the metadata is %s", got)
	}
	fenced := make(chan error, 1)
	firstHost, stop := context.WithCancel(ctx)
	defer stop()
	go func() { fenced <- steps.Run(firstHost, first, agent) }()
	await.Receive(t, "the first attempt", began)
	await.Until(t, "its start record", func() bool { return must(s.client.Run(ctx, "r", client.View{})).Tail == 2 })
	second := must(s.client.Takeover(ctx, "r", client.Takeover{Holder: "b", Steal: new(event.Epoch(1))}))
	stop()
	await.Receive(t, "the end of the first host", fenced)
	if err := steps.Run(ctx, second, agent); err != nil {
		t.Fatal(err)
	}

	run, attempts, child := s.run("r"), s.having("runlog.kind", "step"), s.having("runlog.caller", "r")[0]
	if run.trace != requestTrace || run.parent != requestSpan || len(run.Events) != 1 || run.Events[0].Name != "runlog.takeover" {
		t.Errorf("the run is %v", run)
	}
	if len(attempts) != 2 || attempts[0].texts["error.type"] != "cut_off" || attempts[1].texts["runlog.host"] != "b" {
		t.Fatalf("the attempts are %v", attempts)
	}
	for _, exported := range append(attempts, child) {
		if got := <-seen; got != "00-"+requestTrace+"-"+exported.id+"-01" || exported.trace != requestTrace {
			t.Errorf("the program had the parent %s in %v", got, exported)
		}
	}
	if waits := s.having("runlog.kind", "wait"); len(waits) != 2 || waits[0].Name != "nap" || child.parent != waits[1].id {
		t.Errorf("the waits are %v, and the child is %v", waits, child)
	}
}

func TestWhichTraceARunGets(t *testing.T) {
	t.Parallel()
	s := newStage(t, testcluster.StartOne, "n1")
	ctx := t.Context()
	s.write("n1", "unsampled", strings.TrimSuffix(request, "1")+"0")
	s.write("n1", "invalid", strings.ToUpper(request))
	s.write("n1", "appended", request)
	if got := s.run("appended"); got.trace != requestTrace || got.parent != requestSpan {
		t.Errorf("a run from an append is %v", got)
	}
	if got, own := s.run("invalid"), traceparent.Root("invalid"); got.trace != hex.EncodeToString(own.Trace[:]) || got.parent != "" {
		t.Errorf("a run with an invalid header is %v", got)
	}
	if got := s.having("runlog.run", "unsampled"); len(got) > 0 {
		t.Errorf("an unsampled run has %v", got)
	}

	s.serve("", func(ctx context.Context, r event.Run) error {
		if r.RunID == "asks" {
			return steps.Interrupt(ctx, steps.Question{ID: "q"})
		}
		return errors.New("it fails")
	})
	must(s.client.CreateRun(ctx, client.NewRun{RunID: "asks", TakeoverMs: new(int64(60_000))}))
	interrupted := s.run("asks")
	must(s.client.CreateRun(ctx, client.NewRun{RunID: "answers", ThreadID: "asks", Input: json.RawMessage(`{"resume":[{"interruptId":"q","status":"resolved"}]}`)}))
	resuming := s.run("answers")
	if resuming.trace != interrupted.trace || resuming.parent != interrupted.id || len(resuming.Links) != 1 || resuming.Status.GetCode() != otlp.Status_STATUS_CODE_ERROR {
		t.Errorf("the question is %v, and the answer %v", interrupted, resuming)
	}
	var retry event.Run
	if err := json.Unmarshal([]byte(s.send("n1", "POST", "/v1/runs/answers/retry", request, "{}")), &retry); err != nil {
		t.Fatal(err)
	}
	if got := s.run(retry.RunID); got.trace != interrupted.trace || hex.EncodeToString(got.Links[0].SpanId) != resuming.id {
		t.Errorf("the retry is %v", got)
	}

	await.Until(t, "a request with its route", func() bool { return len(s.having("http.route", "/v1/runs/:runId/retry")) > 0 })
	got := s.having("http.route", "/v1/runs/:runId/retry")[0]
	if _, has := got.texts["http.response.status_code"]; got.Name != "POST /v1/runs/:runId/retry" || !has {
		t.Errorf("the request is %v", got)
	}
}

func TestNewLeaderExportsWhatTheOldOneHasNot(t *testing.T) {
	t.Parallel()
	s := newStage(t, testcluster.Start, "n1", "n2", "n3")
	s.status.Store(http.StatusServiceUnavailable)
	s.write("n1", "r", "")
	s.Settle()
	s.Stop(s.Leader())
	s.status.Store(0)
	s.run("r")
}

func TestRestartAndRefusal(t *testing.T) {
	t.Parallel()
	s := newStage(t, testcluster.StartOne, "n1")
	counts := func(series string) func() bool {
		return func() bool { return strings.Contains(s.send("n1", "GET", "/metrics", "", ""), series+" 1\n") }
	}
	s.write("n1", "before", "")
	await.Until(t, "an exported run", counts("runlog_traces_exported_runs_total"))
	s.status.Store(http.StatusServiceUnavailable)
	s.write("n1", "waits", "")
	s.Restart(0)
	s.status.Store(0)
	s.run("waits")
	if n := len(s.having("runlog.run", "before")); n != 1 {
		t.Errorf("a run was exported %d times", n)
	}
	s.status.Store(http.StatusUnauthorized)
	s.write("n1", "refused", "")
	await.Until(t, "a dropped run", counts(`runlog_traces_dropped_runs_total{reason="refused"}`))
}

// TestSamplerDecidesForWholeTraces: a run without a parent asks the sampler, and its host and its child learn the decision.
func TestSamplerDecidesForWholeTraces(t *testing.T) {
	t.Setenv("OTEL_TRACES_SAMPLER", "parentbased_always_off")
	t.Setenv("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "7")
	s := newStage(t, testcluster.StartOne, "n1")
	s.serve("child", func(ctx context.Context, _ event.Run) error {
		if strings.HasSuffix(currentSpan(ctx), "-01") {
			t.Error("the host of the child records its spans")
		}
		return nil
	})
	err := steps.Run(t.Context(), must(s.client.Start(t.Context(), client.NewRun{RunID: "root", Holder: "a", LeaseMs: 60_000})), func(ctx context.Context) error {
		_, err := steps.Call[any](ctx, "ask", steps.Child{Agent: "child"})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	s.write("n1", "appended", "")
	s.write("n1", "sampled-and-cut", request)
	s.run("sampled")
	if got := s.having("runlog.kind", "run"); len(got) != 1 {
		t.Errorf("the exported runs are %v", got)
	}
}

func TestDisabledByTheEnvironment(t *testing.T) {
	t.Setenv("OTEL_SDK_DISABLED", "TRUE")
	s := newStage(t, testcluster.StartOne, "n1")
	if strings.Contains(s.send("n1", "GET", "/metrics", "", ""), "runlog_traces_") {
		t.Error("the node exports runs")
	}
}
