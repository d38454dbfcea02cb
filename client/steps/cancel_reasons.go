package steps

import (
	"context"
	"errors"
	"sync"
)

// A function whose context is cancelled usually fails. The retry of the run must know why the program has cancelled it: because
// another step has failed, or because another step has won a race. So the record of the failure names the outcome after which
// the cancel came.

// recordOutcome records that the function of the scope gets the outcome of a step.
func (s *scope) recordOutcome(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastOutcome = name
}

// watchCancel remembers the last outcome in the scope at the moment when ctx ends. cancelledAfter returns the value for
// [record.CancelledAfter]. The caller must call stop.
func (s *scope) watchCancel(ctx context.Context) (cancelledAfter func() *string, stop func() bool) {
	outcome := sync.OnceValue(func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.lastOutcome
	})
	cancelledAfter = func() *string {
		if !errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		return new(outcome())
	}
	return cancelledAfter, context.AfterFunc(ctx, func() { outcome() })
}
