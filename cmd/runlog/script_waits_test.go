//go:build e2e

package main

import (
	"context"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// delegate serves one run of an agent at a node. The agent takes its inbox, and calls a child for which there is no host.
// The command ends when the run has left its host.
func delegate(ts *testscript.TestScript, neg bool, args []string) {
	c, err := client.New(client.Config{Servers: args[:1], RetryFor: time.Minute})
	ts.Check(err)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	ended := make(chan error, 1)
	host := steps.Host{Agent: event.AgentName(args[1]), LeaseMs: 600_000, OnEnd: func(_ event.Run, err error) { ended <- err; stop() }}
	ts.Check(host.Serve(ctx, c, func(ctx context.Context, _ event.Run) error {
		if _, err := steps.Inbox(ctx, "inbox", 0); err != nil {
			return err
		}
		_, err := steps.Call[any](ctx, "child", steps.Child{Agent: "nobody"})
		return err
	}))
	ts.Logf("the work has ended with: %v", await.Receive(waiter{ts}, "the end of the work", ended))
}
