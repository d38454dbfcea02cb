//go:build e2e

package steps_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func TestLargeResultIsStoredOnce(t *testing.T) {
	large := strings.Repeat("x", event.MaxEventBytes-2)
	onStage(t, func(s *stage) {
		s.host(event.ErrFenced, func(ctx context.Context) error {
			call(ctx, "a")
			must(steps.Tool(ctx, "a", returning(large, nil)))
			return s.replace(ctx)
		})
		s.host(nil, func(ctx context.Context) error {
			call(ctx, "a")
			if got := must(steps.Tool(ctx, "a", returning("", nil))); got != large {
				s.Errorf("the next host got %d bytes", len(got))
			}
			return nil
		})
		s.wantLines(s.records()[3:], `{"step":"tool:a#1","result":"text"}`)
	})
}

// The older package stored nothing for a tool that an earlier run had finished.
func TestEarlierResultNeedsNoRecordAndNoHistory(t *testing.T) {
	large := strings.Repeat("x", event.MaxEventBytes) // too large for a record
	for name, result := range map[string]string{"small": "paid", "large": large} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.ask()
				_ = steps.Run(s.Context(), s.start("pays", approval), func(ctx context.Context) error {
					must(steps.Tool(ctx, payID, returning(result, nil)))
					return errors.New("the model failed")
				})
				s.store(s.start("again", approval), `{"begin":"model#1"}`)
				s.host(nil, func(ctx context.Context) error {
					s.wantLines([]string{must(steps.Tool(ctx, payID, returning("paid again", nil)))}, result)
					call(ctx)
					return nil
				})
			})
		})
	}
}
