package tracing

import (
	"context"

	"go.opentelemetry.io/otel/sdk/trace"
	api "go.opentelemetry.io/otel/trace"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/traceparent"
)

// sampler decides by OTEL_TRACES_SAMPLER which runs are exported as traces. By default, a run with a parent span is exported if
// that span is sampled, and a run without one always is. The SDK does not hand out the sampler that the environment configures.
// So this type starts a span with a tracer that exports nothing, and checks whether the span is sampled.
type sampler struct{ tracer api.Tracer }

func newSampler() sampler { return sampler{trace.NewTracerProvider().Tracer(scopeName)} }

// samples reports whether the spans below p are exported. If p has a trace id but no span id, it decides for the trace's root.
func (s sampler) samples(ctx context.Context, p traceparent.Parent) bool {
	parent := api.NewSpanContext(api.SpanContextConfig{TraceID: p.Trace, SpanID: api.SpanID(p.Span), TraceFlags: api.TraceFlags(0).WithSampled(p.Sampled)})
	_, span := s.tracer.Start(api.ContextWithRemoteSpanContext(ctx, parent), "")
	defer span.End()
	return span.SpanContext().IsSampled()
}

// root returns the parent span of a run that begins a trace. Its children and hosts inherit the decision.
func (s sampler) root(ctx context.Context, id event.RunID) traceparent.Parent {
	p := traceparent.Root(string(id))
	p.Sampled = s.samples(ctx, traceparent.Parent{Trace: p.Trace})
	return p
}
