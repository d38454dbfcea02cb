package main

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// cancelCmd requests the end of a run.
type cancelCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Reason string        `help:"The reason. It is stored in the replicated log." placeholder:"TEXT"`
	Within time.Duration `help:"How long a host with a live lease has to end the run. After that the cluster ends it. Default: ${default}." default:"10s" placeholder:"DURATION"`
	Output string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run sends the request and says who will end the run.
func (c *cancelCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Within < 0 {
		return cli.UsageError("--within must not be negative")
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	run, err := cl.Cancel(ctx, c.RunID, c.Reason, c.Within)
	switch {
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSONLine(t.Out, run)
	case run.Skipped:
		fmt.Fprintln(t.Out, "cancel requested; the run has left the queue of its thread")
	case !run.Ended && run.Lease != nil && run.Lease.State == event.LeaseStateHeld && c.Within > 0:
		fmt.Fprintf(t.Out, "cancel requested; %s has %s to end the run\n", cli.OneLine(string(run.Lease.Holder)), c.Within)
	default:
		fmt.Fprintln(t.Out, "cancel requested; the cluster ends the run now")
	}
	return nil
}
