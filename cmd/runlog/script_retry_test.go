//go:build e2e

package main

import (
	"context"
	"errors"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// shop executes the oldest ready run at a node. Its agent charges a card, and then calls a model. With the second argument
// "outage", the model fails twice. With "refund", the agent then also refunds the charge.
func shop(ts *testscript.TestScript, neg bool, args []string) {
	c, err := client.New(client.Config{Servers: args[:1], RetryFor: time.Minute})
	ts.Check(err)
	ctx := context.Background()
	claimed, err := c.Claim(ctx, client.Claim{Holder: "shop", Agent: "shop", Max: 1, LeaseMs: 600_000, Wait: time.Minute})
	if err != nil || len(claimed) == 0 {
		ts.Fatalf("no run: %v", err)
	}
	model := func(_ context.Context, s *steps.Step) (string, error) {
		s.Usage(steps.Usage{Model: "m", InputTokens: 100, CachedInputTokens: 80, OutputTokens: 1})
		if args[1] != "up" {
			return "", errors.New("429 \x1b]0;title\a")
		}
		return "done", nil
	}
	err = steps.Run(ctx, c.Hold(ctx, claimed[0]), func(ctx context.Context) error {
		_, err := steps.Do(ctx, "order", func(ctx context.Context, _ *steps.Step) (event.RunID, error) {
			return steps.Do(ctx, "charge", func(context.Context, *steps.Step) (event.RunID, error) { return claimed[0].RunID, nil })
		})
		if err == nil {
			_, err = steps.Do(ctx, "model", steps.WithRetry(steps.Retry{Attempts: 2, Delay: time.Millisecond}, model))
		}
		if err != nil && args[1] == "refund" {
			_, failed := steps.Do(ctx, "refund", func(context.Context, *steps.Step) (any, error) { return nil, nil })
			return errors.Join(err, failed)
		}
		return err
	})
	ts.Logf("the work has ended with: %v", err)
}

// createShopRun creates a run for shop with an id, which is also that of its thread, and metadata for both.
func createShopRun(ts *testscript.TestScript, neg bool, args []string) {
	c, err := client.New(client.Config{Servers: args[:1], RetryFor: time.Minute})
	ts.Check(err)
	n := client.NewRun{RunID: event.RunID(args[1]), ThreadID: event.ThreadID(args[1]), Agent: "shop", Metadata: []byte(args[2]), TakeoverMs: new(int64(600_000))}
	_, err = c.CreateRun(context.Background(), n)
	ts.Check(err)
	_, err = c.PatchThread(context.Background(), n.ThreadID, n.Metadata)
	ts.Check(err)
}
