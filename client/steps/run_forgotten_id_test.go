package steps_test

import (
	"context"
	"errors"
	"testing"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The first epoch of a run with a forgotten id is high, but it is no takeover.
func TestRunWithAForgottenID(t *testing.T) {
	onStage(t, func(s *stage) {
		for cycle := range event.Epoch(2) {
			h := s.acquire()
			err := steps.Config{}.Run(s.Context(), h, func(context.Context) error { return nil })
			if err != nil || h.Epoch() != cycle*event.EpochsPerCycle+1 {
				s.Fatalf("epoch %d: %v", h.Epoch(), err)
			}
			for _, c := range []command.Command{
				command.SetRetention{ForgetAfterMs: new(int64)}, command.DeleteRun{Run: s.run}, command.ForgetRun{Run: s.run},
			} {
				if _, err := s.cluster.Node(s.cluster.Leader()).Propose(s.Context(), c); err != nil && !errors.Is(err, event.ErrStaleVerdict) {
					s.Fatal(err)
				}
			}
		}
	})
}
