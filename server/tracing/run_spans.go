package tracing

import (
	"context"
	"encoding/hex"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/traceparent"
	"github.com/runlog/runlog/projection/runtrace"
)

// How the exporter reads an ended run, and converts it to OTLP spans.

// The size of one read.
const (
	pageRecords = 1000
	pageBytes   = 1 << 20
)

// maxCallers is the number of runs whose steps are cached for their children.
const maxCallers = 256

// runReader reads the spans of runs. Only one goroutine may use it.
type runReader struct {
	state   State
	texts   bool // spans get messages, arguments, results and the texts of errors
	sampler sampler
	longest int // the most characters of an attribute. Negative: no limit
	callers map[event.RunID]*caller
}

// caller is the cache entry of a run that has called children. It has the spans of the calling steps, from the run's step records
// before the offset next.
type caller struct {
	runtrace.CallSpans
	next event.Offset
}

// spans returns the spans of an ended run, or nil if its trace is not sampled.
func (r *runReader) spans(ctx context.Context, id event.RunID) ([]*otlp.Span, error) {
	run, err := r.state.RunHead(ctx, id)
	if err != nil {
		return nil, err
	}
	parent := r.sampler.parentOf(ctx, r.state, &run)
	if !r.sampler.samples(ctx, parent) {
		return nil, nil
	}
	b := runtrace.New(run, r.texts)
	if err := r.each(ctx, id, b.Add); err != nil {
		return nil, err
	}
	// A run that resumes an interrupt or retries a run can execute tool calls that the earlier run has made. The names and arguments
	// of these calls are only in the earlier run. b.ResumedInterrupt returns the id of the interrupt that the run resumes, or "".
	earlier := r.continued(ctx, &run, b.ResumedInterrupt())
	for i := 0; i < len(earlier) && b.LacksCalls(); i++ {
		_ = r.each(ctx, earlier[i].RunID, b.AddEarlier) // after an error, a tool has no name
	}
	// The span of a child goes below the step that has called it.
	if step, ok := r.callingStep(ctx, &run); ok {
		parent.Span = step
	}
	spans := encodeSpans(parent.Trace, b.Spans(parent.Span), r.state.Clock())
	// Link the span of the run itself, which is the first one, to the runs that it continues.
	for _, e := range earlier {
		trace, span := r.sampler.parentOf(ctx, r.state, &e).Trace, traceparent.OfRun(string(e.RunID))
		spans[0].Links = append(spans[0].Links, &otlp.Span_Link{TraceId: trace[:], SpanId: span[:]})
	}
	if r.longest >= 0 {
		shorten(spans, r.longest)
	}
	return spans, nil
}

// shorten cuts the texts of attributes to a number of characters.
func shorten(spans []*otlp.Span, longest int) {
	for _, s := range spans {
		for _, a := range s.Attributes {
			if text, ok := a.Value.Value.(*common.AnyValue_StringValue); ok && len(text.StringValue) > longest {
				characters := []rune(text.StringValue)
				text.StringValue = string(characters[:min(longest, len(characters))])
			}
		}
	}
}

func (r *runReader) each(ctx context.Context, id event.RunID, f func(event.Record)) error {
	for from := event.Offset(0); ; {
		page, err := r.state.WholeRecords(ctx, id, from, pageRecords, pageBytes)
		for _, record := range page.Records {
			f(record)
		}
		if from += event.Offset(len(page.Records)); err != nil || from >= page.Tail {
			return err
		}
	}
}

// continued returns the runs that a run retries and resumes, as far as they can be read.
func (r *runReader) continued(ctx context.Context, run *event.Run, interruptID string) (earlier []event.Run) {
	if run.RetryOf != "" {
		if failed, err := r.state.RunHead(ctx, run.RetryOf); err == nil {
			earlier = append(earlier, failed)
		}
	}
	// InterruptedRun returns the run that has raised the interrupt. Ids of interrupts can be used again, so the result must be an earlier run.
	if interruptID != "" {
		if interrupted, _ := r.state.InterruptedRun(ctx, run.ThreadID, interruptID); interrupted != nil && interrupted.RunID != run.RunID && interrupted.StartedAt <= run.StartedAt {
			earlier = append(earlier, *interrupted)
		}
	}
	return earlier
}

// callingStep returns the span of the step that has called a child. A call through the API alone has no step.
func (r *runReader) callingStep(ctx context.Context, child *event.Run) (span traceparent.SpanID, ok bool) {
	if child.CallerRunID == "" || !childrun.IsCallThread(child.ThreadID) {
		return span, false
	}
	// The thread of a child is the caller's thread, a slash, and the id of the call in hex.
	var call childrun.CallID
	_, _ = hex.Decode(call[:], []byte(child.ThreadID[len(childrun.CallerThread(child.ThreadID))+1:])) // IsCallThread has checked it
	c := r.callers[child.CallerRunID]
	if c == nil {
		if len(r.callers) == maxCallers {
			clear(r.callers)
		}
		c = new(caller)
		r.callers[child.CallerRunID] = c
	}
	run, err := r.state.RunHead(ctx, child.CallerRunID)
	// Read more step records of the caller until one names the call, or there are no more.
	for span, ok = c.Of(call); !ok && err == nil && c.next < run.Tail; span, ok = c.Of(call) {
		var page reads.StepRecordPage
		if page, err = r.state.StepRecords(ctx, run.RunID, c.next, pageRecords, pageBytes); err == nil {
			for _, record := range page.Records {
				c.Add(run, record)
			}
			c.next = page.Next
		}
	}
	return span, ok
}

func encodeSpans(trace [16]byte, spans []runtrace.Span, clock command.Clock) []*otlp.Span {
	// The cluster's clock can be ahead of the time of day, by AheadMs. Spans need the time of day, in nanoseconds.
	nanos := func(t event.Time) uint64 { return uint64(int64(t)-clock.AheadMs) * 1e6 }
	encoded := make([]*otlp.Span, len(spans))
	for i := range spans {
		s := &spans[i]
		// The flag 1 means "sampled".
		e := &otlp.Span{
			TraceId: trace[:], SpanId: s.ID[:], Flags: 1, Name: s.Name, Kind: otlp.Span_SPAN_KIND_INTERNAL,
			StartTimeUnixNano: nanos(s.Start), EndTimeUnixNano: nanos(s.End), Attributes: encodeAttributes(s.Attributes),
		}
		if s.Parent != (traceparent.SpanID{}) {
			e.ParentSpanId = s.Parent[:]
		}
		// Remote marks the call of a model.
		if s.Remote {
			e.Kind = otlp.Span_SPAN_KIND_CLIENT
		}
		if s.Failed {
			e.Status = &otlp.Status{Code: otlp.Status_STATUS_CODE_ERROR, Message: s.Message}
		}
		for _, at := range s.Events {
			e.Events = append(e.Events, &otlp.Span_Event{Name: at.Name, TimeUnixNano: nanos(at.Time), Attributes: encodeAttributes(at.Attributes)})
		}
		encoded[i] = e
	}
	return encoded
}

func encodeAttributes(attributes []runtrace.Attribute) []*common.KeyValue {
	encoded := make([]*common.KeyValue, len(attributes))
	for i, a := range attributes {
		value := new(common.AnyValue)
		switch v := a.Value.(type) {
		case string:
			value.Value = &common.AnyValue_StringValue{StringValue: v}
		case int64:
			value.Value = &common.AnyValue_IntValue{IntValue: v}
		}
		encoded[i] = &common.KeyValue{Key: a.Key, Value: value}
	}
	return encoded
}
