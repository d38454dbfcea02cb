package steps

import (
	"context"
	"sync"

	"github.com/runlog/runlog/internal/traceparent"
)

// traceSpans connects the program's OpenTelemetry spans with the trace that the cluster exports for a run. The ids of the cluster's
// spans follow from the run and its steps. So the host computes them, and puts them into the contexts of the agent and of each
// attempt as parents. A nil pointer does nothing: the run's metadata has no trace if the cluster exports no runs.
type traceSpans struct {
	handle heldRun
	trace  traceparent.Parent

	mu    sync.Mutex
	begun map[string]int // the attempts of this host, by step
}

func newTraceSpans(h heldRun) *traceSpans {
	trace, ok := traceparent.In(h.Run().Metadata)
	if !ok {
		return nil
	}
	return &traceSpans{handle: h, trace: trace, begun: map[string]int{}}
}

// ofRun returns a context in the span of the run.
func (s *traceSpans) ofRun(ctx context.Context) context.Context {
	if s == nil {
		return ctx
	}
	return s.below(ctx, traceparent.OfRun(string(s.handle.Run().RunID)))
}

// ofAttempt returns a context in the span of a step's next attempt.
func (s *traceSpans) ofAttempt(ctx context.Context, step string) context.Context {
	if s == nil {
		return ctx
	}
	s.mu.Lock()
	s.begun[step]++
	number := s.begun[step]
	s.mu.Unlock()
	return s.below(ctx, traceparent.OfAttempt(string(s.handle.Run().RunID), uint64(s.handle.Epoch()), step, number))
}

// below returns a context whose new spans become children of span.
func (s *traceSpans) below(ctx context.Context, span traceparent.SpanID) context.Context {
	return s.handle.Client().WithTraceparent(ctx, s.trace.Below(span).String())
}
