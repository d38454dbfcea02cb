package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	api "go.opentelemetry.io/otel/trace"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
)

// Wrap changes a gateway's configuration, so that the gateway traces its writes, and the reads of the events that these wrote.
func (t *Tracer) Wrap(c *gateway.Config) {
	// If ended runs are exported as traces (endExport is set), each new run must also store its parent span: see run_parent_span.go.
	if t.endExport != nil {
		c.Log, c.Reader = parentSettingLog{c.Log, c.Reader, t.sampler}, parentAddingReader{c.Reader, t.sampler}
	}
	c.OnResponse = recordResponse
	c.Log = tracedLog{c.Log, t}
	c.Reader = tracedReader{c.Reader, t}
	if c.Threads != nil {
		c.Threads = tracedThreads{c.Threads, t}
	}
}

// tracedLog gives each write of a traced request a span, from the proposal to the result of Apply.
type tracedLog struct {
	gateway.Log
	t *Tracer
}

// Propose implements gateway.Log.
func (l tracedLog) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	if !api.SpanFromContext(ctx).IsRecording() {
		return l.Log.Propose(ctx, cmd)
	}
	ctx, span := l.t.spans.Start(ctx, "write "+cmd.Kind().String())
	defer span.End()
	result, err := l.Log.Propose(ctx, cmd)
	switch {
	case err != nil:
		span.SetStatus(codes.Error, err.Error())
	case result.Refusal != nil:
		span.SetStatus(codes.Error, "refused: "+result.Refusal.Error())
	default:
		if a, ok := cmd.(*command.Append); ok && result.Appended.Tail > result.Appended.FirstOffset {
			span.SetAttributes(attribute.String("runlog.run", string(a.Run)),
				attribute.Int64("runlog.offset", int64(result.Appended.FirstOffset)), attribute.Int64("runlog.tail", int64(result.Appended.Tail)))
			l.t.wrote(ctx, a.Run, result.Appended)
		}
	}
	return result, err
}

// wrote tells this node and the others that a traced request wrote events. Each node then adds its reads of these events to the
// trace.
func (t *Tracer) wrote(ctx context.Context, run event.RunID, a command.Appended) {
	carrier := propagation.MapCarrier{}
	header.Inject(ctx, carrier) // writes the span of ctx as a traceparent header
	w := raftlog.Traced{Run: string(run), From: uint64(a.FirstOffset), To: uint64(a.Tail), Parent: carrier.Get("traceparent")}
	t.learn(w) // this node
	t.share(w) // the other nodes
}

// tracedReader records which events were read.
type tracedReader struct {
	gateway.Reader
	t *Tracer
}

// Records implements gateway.Reader.
func (r tracedReader) Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	began := time.Now()
	page, err := r.Reader.Records(ctx, id, from, maxRecords, maxBytes)
	if n := len(page.Records); err == nil && n > 0 {
		r.t.read(id, page.Records[0].Offset, page.Records[n-1].Offset+1, began)
	}
	return page, err
}

// tracedThreads records which events of a thread were read.
type tracedThreads struct {
	threadSource
	t *Tracer
}

// threadSource has another name than gateway.Threads, because that interface has a method of that name.
type threadSource = gateway.Threads

// ThreadRecords implements gateway.Threads.
func (r tracedThreads) ThreadRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (reads.ThreadRecordPage, error) {
	began := time.Now()
	page, err := r.threadSource.ThreadRecords(ctx, id, after, maxRecords, maxBytes)
	if err == nil {
		for _, rec := range page.Records {
			r.t.read(rec.Run, rec.Offset, rec.Offset+1, began)
		}
	}
	return page, err
}
