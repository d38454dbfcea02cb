package steps_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func TestReadersGetOnlyThePublicErrorsOfTools(t *testing.T) {
	onStage(t, func(s *stage) {
		public := &steps.PublicError{Message: "No such order.", Err: errors.New("SECRET")}
		blocking := func(ctx context.Context, _ *steps.Step) (int, error) { <-ctx.Done(); return 0, ctx.Err() }
		agent := func(ctx context.Context) {
			call(ctx, "a", "b", "c", "d")
			_, err := steps.Tool(ctx, "a", returning(0, errors.New("SECRET")))
			if failed, _ := errors.AsType[*steps.Error](err); failed == nil || failed.Text != "SECRET" {
				s.Errorf("the agent got %v", err)
			}
			_, _ = steps.Tool(ctx, "b", returning(0, fmt.Errorf("SECRET: %w", public)))
			_, _ = steps.Tool(ctx, "c", blocking, steps.WithTimeout(time.Second))
			_, _ = steps.Tool(ctx, "d", func(ctx context.Context, _ *steps.Step) (int, error) {
				_, err := steps.Do(ctx, "inner", blocking, steps.WithTimeout(time.Second))
				return 0, fmt.Errorf("SECRET: %w", err)
			})
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx); return s.replace(ctx) })
		s.host(nil, func(ctx context.Context) error { agent(ctx); return nil })
		s.wantTranscript("assistant:  → f({}) → f({}) → f({}) → f({})",
			"tool: The tool failed.", "tool: No such order.", "tool: the step tool:c#1 has timed out after 1000 ms", "tool: The tool failed.")
	})
}
