package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// toolsCmd prints the tool calls of a run or a thread.
type toolsCmd struct {
	RunID event.RunID `arg:"" optional:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Thread event.ThreadID `help:"Print the calls of all runs of this thread, each with its result." env:"-" file:"-" placeholder:"ID"`
	Output string         `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// toolHistory is the output of the command.
type toolHistory struct {
	client.ToolHistory
	// EarlierCalls are the calls of earlier runs whose results this run has given, as after an approval.
	EarlierCalls []client.ToolCall `json:"earlierCalls,omitempty"`
}

// Run prints the tool history.
func (c *toolsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	switch {
	case (c.RunID == "") == (c.Thread == ""):
		return cli.UsageError("give either a run or --thread")
	case c.Thread != "" && c.At != nil:
		return cli.UsageError("--at requires a run")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	read := c.ofRun
	if c.Thread != "" {
		read = c.ofThread
	}
	h, err := read(ctx, cl, t.Err)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, h)
	}
	imported := false
	if h.RunID != "" {
		// The run's current metadata says whether it was imported. So this read takes --linearizable from the flags, but not --at.
		run, err := cl.Run(ctx, h.RunID, client.View{Read: c.view.view().Read})
		if err != nil {
			return err
		}
		_, imported = event.ImportOf(run.Metadata)
	}
	return printTools(t.Out, h.rows(), imported)
}

func (c *toolsCmd) ofRun(ctx context.Context, cl *client.Client, notes io.Writer) (h toolHistory, err error) {
	if h.ToolHistory, err = cl.Tools(ctx, c.RunID, c.view.view()); err != nil {
		return h, err
	}
	if h.EarlierCalls, err = earlierCalls(ctx, cl, c.RunID, h.Offset); err != nil && !mayNotReadThread(err) {
		fmt.Fprintf(notes, "Results for the calls of earlier runs are left out: %s\n", cli.OneLine(err.Error()))
	}
	return h, ctx.Err()
}

// earlierCalls returns the calls of earlier runs whose results a run has given before an offset.
func earlierCalls(ctx context.Context, cl *client.Client, id event.RunID, at event.Offset) ([]client.ToolCall, error) {
	branch, err := cl.Tools(ctx, id, client.View{At: &at, Scope: event.ScopeBranch})
	return slices.DeleteFunc(branch.ToolCalls, func(call client.ToolCall) bool { return call.ResultRunID != id }), err
}

func (c *toolsCmd) ofThread(ctx context.Context, cl *client.Client, notes io.Writer) (h toolHistory, err error) {
	read := c.view.view().Read
	thread, err := cl.Thread(ctx, c.Thread, client.ThreadQuery{Messages: new(0), Limit: event.MaxRunLimit, Read: read})
	if err != nil {
		return h, err
	}
	newest := slices.IndexFunc(thread.Runs, hasHadTurn)
	if newest < 0 {
		fmt.Fprintf(notes, "thread %s has no run\n", cli.OneLine(string(c.Thread)))
		h.ToolCalls = []client.ToolCall{}
		return h, nil
	}
	h.ToolHistory, err = cl.Tools(ctx, thread.Runs[newest].RunID, client.View{Scope: event.ScopeThread, Read: read})
	return h, err
}

// rows returns each call once. A run has an earlier call among its own if it has streamed that call again.
func (h toolHistory) rows() []client.ToolCall {
	rows := slices.Clone(h.EarlierCalls)
	for _, own := range h.ToolCalls {
		own.RunID = cmp.Or(own.RunID, h.RunID)
		if !slices.ContainsFunc(h.EarlierCalls, func(earlier client.ToolCall) bool { return isSameCall(own, earlier) }) {
			rows = append(rows, own)
		}
	}
	return rows
}

// repeatedIDSuffix matches what a projection adds to a repeated id. That can differ between a run and its branch.
var repeatedIDSuffix = regexp.MustCompile(`(--r?\d+)+$`)

func isSameCall(own, earlier client.ToolCall) bool {
	return own.ResultOffset != nil && *own.ResultOffset == *earlier.ResultOffset &&
		repeatedIDSuffix.ReplaceAllString(own.ToolCallID, "") == repeatedIDSuffix.ReplaceAllString(earlier.ToolCallID, "")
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

// runsCell names the run of a call, and that of its result if it is another one.
func runsCell(c client.ToolCall) string {
	if c.ResultRunID == "" {
		return cli.OneLine(string(c.RunID))
	}
	return cli.OneLine(string(c.RunID) + " → " + string(c.ResultRunID))
}

// printTools prints one line per tool call. An imported run has a column with the recorded durations. If the calls belong to several
// runs, a column names them.
func printTools(w io.Writer, calls []client.ToolCall, imported bool) error {
	severalRuns := slices.ContainsFunc(calls, func(c client.ToolCall) bool { return c.RunID != calls[0].RunID || c.ResultRunID != "" })
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(cells ...string) {
		if !severalRuns {
			cells = slices.Delete(cells, 5, 6) // the column RUN
		}
		if !imported {
			cells = slices.Delete(cells, 4, 5) // the column TOOK
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	row("CALL", "TOOL", "STATUS", "OFFSETS", "TOOK", "RUN", "ARGUMENTS", "RESULT")
	for _, c := range calls {
		row(cli.Shorten(c.ToolCallID, 24), cli.Shorten(c.Name, 24), callOutcome(c), cli.Span(c), recordedDuration(c), runsCell(c),
			cli.Shorten(c.Arguments, 40), cli.Shorten(cli.ResultText(c), 40))
	}
	return tw.Flush()
}
