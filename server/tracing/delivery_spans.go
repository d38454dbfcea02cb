package tracing

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	api "go.opentelemetry.io/otel/trace"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog"
)

// deliveries adds a span "deliver" to the trace of a write for each read of the written events. The write can be on another node,
// which then tells this node about it. A tail often reads an event before that message arrives. So the latest writes and the latest
// reads are both kept, and each new one is compared with those of the other kind. Each pair meets once, when the second one arrives.
type deliveries struct {
	spans api.Tracer

	mu                    sync.Mutex
	writes                [64]write  // the latest traced writes, in a ring
	reads                 [4096]read // the latest reads, in a ring
	writeCount, readCount int        // how many were added; modulo the ring's size, the next index
}

// write is a traced write. spanCount counts the spans of its reads, so that a run with many readers does not flood the collector.
type write struct {
	raftlog.Traced
	spanCount int
}

type read struct {
	run          event.RunID
	from, to     event.Offset
	began, ended time.Time
}

const (
	maxSpansPerWrite = 10              // reads of a write that get a span on each node
	readLifetime     = 5 * time.Second // how long a read is kept
)

// learn tells the tracer about a traced write on any node.
func (d *deliveries) learn(t raftlog.Traced) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := &d.writes[d.writeCount%len(d.writes)]
	*w = write{Traced: t}
	d.writeCount++
	for i := range min(d.readCount, len(d.reads)) {
		if r := &d.reads[i]; time.Since(r.ended) < readLifetime {
			d.match(w, r)
		}
	}
}

// read tells the tracer that the events of a run from one offset up to another were read, from began until now.
func (d *deliveries) read(run event.RunID, from, to event.Offset, began time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.reads[d.readCount%len(d.reads)]
	*r = read{run, from, to, began, time.Now()}
	d.readCount++
	for i := range min(d.writeCount, len(d.writes)) {
		d.match(&d.writes[i], r)
	}
}

// match makes a span if r has read events of w: both are of the same run, and their ranges of offsets overlap. A range excludes its
// upper end.
func (d *deliveries) match(w *write, r *read) {
	if w.Run != string(r.run) || uint64(r.from) >= w.To || uint64(r.to) <= w.From || w.spanCount == maxSpansPerWrite {
		return
	}
	w.spanCount++
	// The new span is a child of the write's span, which w.Parent names in the form of a traceparent header.
	ctx := header.Extract(context.Background(), propagation.MapCarrier{"traceparent": w.Parent})
	_, span := d.spans.Start(ctx, "deliver", api.WithSpanKind(api.SpanKindConsumer), api.WithTimestamp(r.began), api.WithAttributes(
		attribute.String("runlog.run", w.Run), attribute.Int64("runlog.offset", int64(max(uint64(r.from), w.From)))))
	span.End(api.WithTimestamp(r.ended))
}
