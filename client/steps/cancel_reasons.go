package steps

import (
	"context"
	"errors"
	"sync"
)

// A step usually fails if the program cancels its context. A later retry of the run must know why the program has done so:
// because another step has failed, or because another step has won a race. So the record of the failure names the step whose
// outcome the program had got last before the cancel. For example, "a#1" fails, and an errgroup cancels "b#1". The record of
// "b#1" then has the cancelledAfter "a#1".

// recordOutcome records that the function of the scope gets the outcome of a step. A scope is the agent, or one attempt of a
// step.
func (s *scope) recordOutcome(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastOutcome = name
}

// watchCancel remembers the last outcome in the scope at the moment when ctx ends. cancelledAfter returns the value for
// [record.CancelledAfter]: the name of that step, or nil if ctx was not cancelled. The caller must call stop.
func (s *scope) watchCancel(ctx context.Context) (cancelledAfter func() *string, stop func() bool) {
	// The first call of outcome fixes its value. The AfterFunc below makes that call as soon as ctx ends.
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
