package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// toolsCmd prints a run's tool calls.
type toolsCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the tool history.
func (c *toolsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	h, err := cl.Tools(ctx, c.RunID, c.view.view())
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, h)
	}
	// The run's current metadata says whether it was imported. So this read takes --linearizable from the flags, but not --at.
	run, err := cl.Run(ctx, c.RunID, client.View{Read: c.view.view().Read})
	if err != nil {
		return err
	}
	_, imported := event.ImportOf(run.Metadata)
	return printTools(t.Out, h.ToolCalls, imported)
}

// recordedDuration returns the time from the start of a call to its result, or "–" if the events do not say it.
func recordedDuration(c client.ToolCall) string {
	if c.RecordedMs == nil {
		return "–"
	}
	return (time.Duration(*c.RecordedMs) * time.Millisecond).String()
}

// callOutcome returns the status of a call, or "failed" if its result reports an error.
func callOutcome(c client.ToolCall) string {
	if c.Failed && c.Status == client.CallCompleted {
		return "failed"
	}
	return cli.OneLine(string(c.Status))
}

// printTools prints one line per tool call. An imported run has a column with the recorded durations.
func printTools(w io.Writer, calls []client.ToolCall, imported bool) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(cells ...string) {
		if !imported {
			cells = slices.Delete(cells, 4, 5) // the column TOOK
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	row("CALL", "TOOL", "STATUS", "OFFSETS", "TOOK", "ARGUMENTS", "RESULT")
	for _, c := range calls {
		row(cli.Shorten(c.ToolCallID, 24), cli.Shorten(c.Name, 24), callOutcome(c), cli.Span(c), recordedDuration(c),
			cli.Shorten(c.Arguments, 40), cli.Shorten(cli.ResultText(c), 40))
	}
	return tw.Flush()
}
