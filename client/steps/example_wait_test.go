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
