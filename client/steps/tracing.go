package steps

import (
	"context"
	"sync"

	"github.com/runlog/runlog/internal/traceparent"
)

// spans names the spans that the cluster will export for a run, so that the program's own spans get them as parents. It is nil
// if the cluster exports no runs.
type spans struct {
	handle heldRun
	trace  traceparent.Parent

	mu    sync.Mutex
	begun map[string]int // the attempts of this host, by step
}

func newSpans(h heldRun) *spans {
	trace, ok := traceparent.In(h.Run().Metadata)
	if !ok {
		return nil
	}
	return &spans{handle: h, trace: trace, begun: map[string]int{}}
}

// ofRun returns a context in the span of the run.
func (s *spans) ofRun(ctx context.Context) context.Context {
	if s == nil {
		return ctx
	}
	return s.below(ctx, traceparent.OfRun(string(s.handle.Run().RunID)))
}

// ofAttempt returns a context in the span of a step's next attempt.
func (s *spans) ofAttempt(ctx context.Context, step string) context.Context {
	if s == nil {
		return ctx
	}
	s.mu.Lock()
	s.begun[step]++
	number := s.begun[step]
	s.mu.Unlock()
	return s.below(ctx, traceparent.OfAttempt(string(s.handle.Run().RunID), uint64(s.handle.Epoch()), step, number))
}

func (s *spans) below(ctx context.Context, span traceparent.SpanID) context.Context {
	return s.handle.Client().WithTraceparent(ctx, s.trace.Below(span).String())
}
