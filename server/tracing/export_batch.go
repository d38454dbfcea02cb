package tracing

import (
	"context"
	"errors"
	"slices"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/event"
)

// This file sends the spans of several ended runs to the collector in one request, and counts what became of each run.
// The checkpoint is the offset in the stream of changes at which the export continues.

// keepFor is how long a run waits for the collector. It waits in the stream of changes, so that costs no memory.
const keepFor = 10 * time.Minute

// exportBatch exports the runs that end in the first changes, until a request is full, and moves the checkpoint past these changes.
// next is the offset of changes[0]. After an error, the checkpoint is before the runs that were not sent.
func (e *exporter) exportBatch(ctx context.Context, next event.Offset, changes []event.Change) error {
	var runs [][]*otlp.Span
	var unreadable, size int
	now := e.State.Clock().Now
	e.behind.Set(float64(now-changes[0].Time) / 1000)
	for _, c := range changes {
		if size >= requestBytes {
			break
		}
		next++
		endsRun := c.Change == event.ChangeEnded || c.Change == event.ChangeWaiting // the second is an end with an interrupt
		if !endsRun {
			continue
		}
		if now-c.Time > event.Time(keepFor.Milliseconds()) {
			// The checkpoint can pass this run at once: all earlier changes are even older, so no spans wait to be sent.
			e.dropped.WithLabelValues(droppedLate).Inc()
			e.checkpoint.set(next)
			continue
		}
		spans, err := e.reader.spans(ctx, c.RunID)
		if err != nil {
			unreadable++
		} else if isSampled := spans != nil; isSampled {
			runs = append(runs, spans)
			size += proto.Size(&otlp.ScopeSpans{Spans: spans})
		}
	}
	if err := errors.Join(ctx.Err(), e.send(ctx, runs)); err != nil {
		return err
	}
	e.dropped.WithLabelValues(droppedUnreadable).Add(float64(unreadable))
	// This moves the checkpoint, and also tells the other nodes, so that a new leader can continue there.
	e.advance(next)
	return nil
}

// send sends the spans of runs, and counts the runs. OTLP does not say which spans of a request were rejected, so all runs of
// that request count as rejected.
func (e *exporter) send(ctx context.Context, runs [][]*otlp.Span) error {
	var rejection error
	lost := map[*otlp.Span]bool{}
	err := e.collector.upload(ctx, e.resource, slices.Concat(runs...), func(spans []*otlp.Span, why error) {
		rejection = why
		for _, s := range spans {
			lost[s] = true
		}
	})
	if err != nil {
		return err
	}
	rejected := 0
	for _, spans := range runs {
		if slices.ContainsFunc(spans, func(s *otlp.Span) bool { return lost[s] }) {
			rejected++
		}
	}
	if rejected > 0 {
		e.logger.Warn("runs were not exported", "runs", rejected, "error", rejection)
	}
	e.exported.Add(float64(len(runs) - rejected))
	e.dropped.WithLabelValues(droppedRefused).Add(float64(rejected))
	return nil
}
