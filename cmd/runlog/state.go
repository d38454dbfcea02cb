package main

import (
	"context"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// stateCmd prints a run's shared state. The embedded view adds the flags --at and --linearizable.
type stateCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Output string `short:"o" enum:"text,json" default:"text" help:"text: only the state. json: with its offset."`
}

// Run prints the state. Both output forms are JSON.
func (c *stateCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	s, err := cl.State(ctx, c.RunID, c.view.view())
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, s)
	}
	return cli.PrintJSON(t.Out, s.State)
}
