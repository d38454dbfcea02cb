package tracing

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"
	api "go.opentelemetry.io/otel/trace"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog"
)

// Tracer makes the spans of one node: for HTTP requests, for their writes, and for the reads of the written events (deliveries).
// It can also export each ended run as a trace. Its methods can be called from any goroutine.
//
// Nodes share two things with each other:
//
//   - Each traced write, which is a write whose request belongs to a trace. A reader of its events can be on another node,
//     and that node then adds the read to the same trace.
//   - The checkpoint of the export, which is an offset in the stream of changes. The leader exports, and the next leader
//     continues from there.
type Tracer struct {
	provider *trace.TracerProvider
	spans    api.Tracer
	deliveries
	shares  chan raftlog.Traced
	sharing sync.WaitGroup
	giveUp  func() // ends the attempts to reach the collector

	resource   *resource.Resource
	sampler    sampler
	collector  *collector
	logger     *slog.Logger
	checkpoint exportCheckpoint
	exporting  sync.WaitGroup
	endExport  func() // nil: runs are not exported
}

const scopeName = "github.com/runlog/runlog"

// header reads and writes the traceparent and tracestate headers.
var header = propagation.TraceContext{}

// Start returns a tracer that sends to an OpenTelemetry collector with OTLP over HTTP, for example at
// http://127.0.0.1:4318.
func Start(ctx context.Context, collectorURL, nodeID, version string, logger *slog.Logger) (*Tracer, error) {
	untilGiveUp, giveUp := context.WithCancel(context.Background())
	var exporter *otlptrace.Exporter
	client, err := newCollector(untilGiveUp, collectorURL, logger)
	if err == nil {
		exporter, err = otlptrace.New(ctx, client)
	}
	if err != nil {
		giveUp()
		return nil, err
	}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { logger.Warn("OpenTelemetry reports a problem with traces", "error", err) }))
	t := newTracer(trace.NewBatchSpanProcessor(exporter), nodeID, version)
	t.giveUp, t.collector, t.logger = giveUp, client, logger
	return t, nil
}

func newTracer(to trace.SpanProcessor, nodeID, version string) *Tracer {
	// Later attributes win, so OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES have priority.
	service := append([]attribute.KeyValue{
		attribute.String("service.name", "runlog"), attribute.String("service.version", version), attribute.String("service.instance.id", nodeID),
	}, resource.Environment().Attributes()...)
	node := resource.NewSchemaless(service...)
	options := []trace.TracerProviderOption{trace.WithSpanProcessor(to), trace.WithResource(node)}
	// By default, only requests with a sampled traceparent get spans. With OTEL_TRACES_SAMPLER, the SDK uses that sampler instead,
	// which can also begin traces for other requests.
	if os.Getenv("OTEL_TRACES_SAMPLER") == "" {
		options = append(options, trace.WithSampler(trace.ParentBased(trace.NeverSample())))
	}
	t := &Tracer{provider: trace.NewTracerProvider(options...), shares: make(chan raftlog.Traced, 256), giveUp: func() {}, resource: node, sampler: newSampler()}
	t.spans = t.provider.Tracer(scopeName)
	t.deliveries.spans = t.spans
	return t
}

// ShareWith gives each traced write to share, which tells the other nodes. Call it once, before the first request. The
// sharing ends with Close.
func (t *Tracer) ShareWith(share func(raftlog.Traced)) {
	t.sharing.Go(func() {
		for w := range t.shares {
			share(w)
		}
	})
}

// Learn tells the tracer what another node has shared.
func (t *Tracer) Learn(w raftlog.Traced) {
	// A message without a run has the checkpoint of the leader's export. All others describe a traced write.
	if w.Run == "" {
		t.checkpoint.set(event.Offset(w.Exported))
	} else {
		t.deliveries.learn(w)
	}
}

// share queues a message for the other nodes, and drops it if the queue is full. If a traced write is dropped, its trace lacks
// the reads on other nodes. If a checkpoint is dropped, a new leader may export some runs a second time.
func (t *Tracer) share(w raftlog.Traced) {
	select {
	case t.shares <- w:
	default:
	}
}

func (t *Tracer) shareExported(next event.Offset) { t.share(raftlog.Traced{Exported: uint64(next)}) }

// ExportRuns exports the runs that end, until Close. file stores the checkpoint. Call it at most once, before [Tracer.Wrap] adds
// the tracer to the gateway.
func (t *Tracer) ExportRuns(runs Runs, file string) error {
	e, err := t.newExporter(runs)
	if err != nil {
		return err
	}
	t.checkpoint.load(file)
	ctx, cancel := context.WithCancel(context.Background())
	t.endExport = cancel
	// Read no changes, only the tail of their stream. An export without a checkpoint begins there, and so skips older runs.
	page, err := runs.State.Changes(ctx, 0, 0)
	if err != nil {
		return err
	}
	t.checkpoint.initialize(page.Tail, false) // before the first request. false: as a follower, which keeps a known checkpoint
	t.exporting.Go(func() { e.run(ctx) })
	return nil
}

// closeWithin limits how long Close waits for the collector.
const closeWithin = 2 * time.Second

// Close sends the remaining spans. There must be no more requests.
func (t *Tracer) Close() error {
	var saveErr error
	if t.endExport != nil {
		t.endExport()
		t.exporting.Wait()
		saveErr = t.checkpoint.flush()
	}
	close(t.shares)
	t.sharing.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	defer t.giveUp()
	return errors.Join(saveErr, t.provider.Shutdown(ctx))
}

// Handler gives a span to each request that belongs to a trace.
func (t *Tracer) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := header.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
		hasParent := api.SpanContextFromContext(ctx).IsValid()
		if hasParent {
			// Keep the caller's traceparent, which this node's own span replaces in ctx.
			ctx = withSender(ctx)
		}
		ctx, span := t.spans.Start(ctx, r.Method, api.WithSpanKind(api.SpanKindServer))
		defer span.End()
		if !hasParent && !span.IsRecording() {
			next.ServeHTTP(w, r)
			return
		}
		span.SetAttributes(attribute.String("http.request.method", r.Method), attribute.String("url.path", r.URL.Path))
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// recordResponse gives the span of a request its route and status. route is empty if no route has matched.
func recordResponse(r *http.Request, route string, status int) {
	span := api.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attribute.Int("http.response.status_code", status))
	if route != "" {
		span.SetName(r.Method + " " + route)
		span.SetAttributes(attribute.String("http.route", route))
	}
	if status >= http.StatusInternalServerError {
		span.SetAttributes(attribute.String("error.type", strconv.Itoa(status)))
		span.SetStatus(codes.Error, "")
	}
}
