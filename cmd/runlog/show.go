package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// showCmd prints one run.
type showCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Linearizable bool   `help:"Include everything that was acknowledged before this read."`
	Output       string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// shownRun is the output of `runlog show`.
type shownRun struct {
	event.Run
	Failure *event.AgentFailure `json:"failure,omitempty"`
}

// Run prints the run. If its exception cannot be read, it prints the rest first.
func (c *showCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	run, err := cl.Run(ctx, c.RunID, client.View{Read: client.Read{Linearizable: c.Linearizable}})
	if err != nil {
		return err
	}
	var tree event.StepTree
	var stepsErr error
	if run.Status.HasError() {
		tree, stepsErr = cl.Steps(ctx, c.RunID, client.Read{MinOffset: run.Tail}) // the request can reach another node
	}
	shown := shownRun{run, tree.Failure}
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, shown)
	} else {
		err = shown.print(t.Out)
	}
	if p, ok := errors.AsType[*client.Problem](stepsErr); ok && p.Code == "forbidden" {
		fmt.Fprintln(t.Err, "The exception and its step are hidden, because they need the permission write.")
		return err
	}
	return errors.Join(err, stepsErr)
}

// print prints a line for each value that the run has.
func (r *shownRun) print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(name, value string) {
		// The further lines of a message stay in its column, so they cannot pass for other values.
		if text := strings.TrimSpace(strings.ReplaceAll(cli.Printable(value), "\t", " ")); text != "" {
			fmt.Fprintf(tw, "%s\t%s\n", name, strings.ReplaceAll(text, "\n", "\n\t"))
		}
	}
	line("run", string(r.RunID))
	line("thread", string(r.ThreadID))
	line("agent", string(r.Agent))
	line("caller", string(r.CallerRunID))
	line("retry of", string(r.RetryOf))
	line("status", string(r.Status))
	if !r.Ended {
		line("lease", leaseCell(r.Run))
	}
	line("started", cli.Clock(r.StartedAt))
	if r.EndedAt != nil {
		line("ended", fmt.Sprintf("%s, after %s", cli.Clock(*r.EndedAt), tookCell(r.StartedAt, *r.EndedAt)))
	} else {
		line("updated", cli.Clock(r.UpdatedAt))
	}
	if r.Recorded.StartedAt != 0 {
		line("recorded start", cli.Clock(r.Recorded.StartedAt))
	}
	if r.Error != nil {
		line("code", r.Error.Code)
		line("message", r.Error.Message)
	}
	if r.Failure != nil {
		line("exception", exceptionOf(r.Failure))
		line("step", failedStepText(r.Failure))
	}
	return tw.Flush()
}
