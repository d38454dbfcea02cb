package steps_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// The agent asks three sub-agents at once, and then gives the user a day for a correction. It needs no host while it
// waits.
func ExampleCall() {
	ask := func(ctx context.Context, topic string) (string, error) {
		input := map[string]any{"messages": []any{map[string]string{"id": "question", "role": "user", "content": topic}}}
		return steps.Call[string](ctx, topic, steps.Child{Input: input, Agent: "reader"})
	}
	var research steps.Agent = func(ctx context.Context, _ event.Run) error {
		topics := []string{"price", "quality", "delivery"}
		findings, errs := make([]string, len(topics)), make(chan error)
		for i, topic := range topics {
			go func() {
				var err error
				findings[i], err = ask(ctx, topic)
				errs <- err
			}()
		}
		if err := errors.Join(<-errs, <-errs, <-errs); err != nil {
			return err // also if the run leaves this host
		}
		corrections, err := steps.Inbox(ctx, "correction", 24*time.Hour)
		if err != nil {
			return err
		}
		return steps.Return(ctx, fmt.Sprint(findings, " with ", len(corrections), " corrections"))
	}
	_ = research // give it to Serve
}

// The agent limits a slow provider, does not try a declined card again, and lets another agent refund the order after a
// cancel.
func ExampleDefer() {
	errDeclined := errors.New("card declined")
	charge := func(ctx context.Context, s *steps.Step) (string, error) { return "receipt " + s.Key, ctx.Err() }
	var order steps.Agent = func(ctx context.Context, run event.Run) error {
		refund := steps.Child{Agent: "refunds", Input: map[string]any{"state": run.ThreadID}}
		if err := steps.Defer(ctx, "refund", refund, event.StatusCancelled); err != nil {
			return err
		}
		retry := steps.Retry{Attempts: 4}.When(func(err error) bool { return !errors.Is(err, errDeclined) })
		receipt, err := steps.Do(ctx, "charge", steps.WithRetry(retry, charge), steps.WithTimeout(30*time.Second))
		switch {
		case errors.Is(err, errDeclined): // also on a later host
			return steps.Return(ctx, "Please use another card.")
		case err != nil:
			return err
		}
		return steps.Return(ctx, receipt)
	}
	_ = order // give it to Serve
}
