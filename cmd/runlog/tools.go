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
	"github.com/runlog/runlog/event/imports"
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
	// earlier also has the calls of earlier runs that this run has only decided about or streamed again.
	earlier []client.ToolCall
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
		_, imported = imports.SourceOf(run.Metadata)
	}
	return printTools(t.Out, h.rows(), imported)
}

func (c *toolsCmd) ofRun(ctx context.Context, cl *client.Client, notes io.Writer) (toolHistory, error) {
	h, relatedErr := withRelatedCalls(ctx, cl, c.RunID, c.view.view())
	if relatedErr == nil {
		return h, nil
	}
	// The node may be unable to read another run of the thread, such as one in the archive.
	own, err := cl.Tools(ctx, c.RunID, c.view.view())
	if err == nil {
		fmt.Fprintf(notes, "Calls and results of other runs are left out: %s\n", cli.OneLine(relatedErr.Error()))
	}
	return toolHistory{ToolHistory: own}, err
}

// withRelatedCalls reads the calls of a run, and those that it shares with other runs.
func withRelatedCalls(ctx context.Context, cl *client.Client, id event.RunID, view client.View) (h toolHistory, err error) {
	view.Related = true
	if h.ToolHistory, err = cl.Tools(ctx, id, view); err != nil {
		return h, err
	}
	if h.RelatedCalls == nil { // the credential may not read the thread
		return h, nil
	}
	isOwn := func(call client.ToolCall) bool { return call.RunID == id }
	hasOtherResult := func(call client.ToolCall) bool {
		return !isOwn(call) && call.ResultRunID != "" && call.ResultRunID != id
	}
	// A later run can have replaced a result of this run. A read with an offset has no later runs.
	atOffset := h.ToolHistory
	if view.At == nil && slices.ContainsFunc(h.RelatedCalls, hasOtherResult) {
		view.At = &h.Offset
		atOffset, err = cl.Tools(ctx, id, view)
	}
	h.earlier = slices.DeleteFunc(slices.Clone(atOffset.RelatedCalls), isOwn)
	h.EarlierCalls = slices.DeleteFunc(slices.Clone(h.earlier), func(call client.ToolCall) bool { return call.ResultRunID != id })
	return h, err
}

// repeatedIDSuffix matches what a projection adds to a repeated id. That can differ between a run and its branch.
var repeatedIDSuffix = regexp.MustCompile(`(--r?\d+)+$`)

// idInEvents returns the id that the events and steps of a call have.
func idInEvents(call client.ToolCall) string {
	return repeatedIDSuffix.ReplaceAllString(call.ToolCallID, "")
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

// rows returns each call once, as the run has left it, but with its newest result and outcome. A run has an earlier call among its own
// if it has streamed that call again.
func (h toolHistory) rows() []client.ToolCall {
	rows := slices.Clone(h.earlier)
	for _, own := range h.ToolCalls {
		own.RunID = cmp.Or(own.RunID, h.RunID)
		if !slices.ContainsFunc(h.earlier, func(earlier client.ToolCall) bool { return earlier.OwnCallID == own.ToolCallID }) {
			rows = append(rows, own)
		}
	}
	for _, newest := range h.RelatedCalls {
		// The id of a call can differ between scopes, but its first event cannot.
		isSame := func(row client.ToolCall) bool {
			return row.RunID == newest.RunID && row.StartedOffset == newest.StartedOffset
		}
		if i := slices.IndexFunc(rows, isSame); i >= 0 {
			rows[i].Result, rows[i].Outcome = newest.Result, newest.Outcome
		}
	}
	return rows
}

// outcomes returns the newest outcome of each call, by its id in the transcript with the same scope.
func (h toolHistory) outcomes() map[string]event.CallOutcome {
	outcomes := make(map[string]event.CallOutcome)
	for _, call := range h.RelatedCalls {
		if call.OwnCallID == "" { // the run has at most its result
			outcomes[idInEvents(call)] = call.Outcome
		}
	}
	for _, call := range h.ToolCalls {
		outcomes[call.ToolCallID] = call.Outcome
	}
	for _, call := range h.RelatedCalls {
		if call.OwnCallID != "" {
			outcomes[call.OwnCallID] = call.Outcome
		}
	}
	return outcomes
}

// recordedDuration returns the time from the start of a call to its result, or "–" if the events do not say it.
func recordedDuration(c client.ToolCall) string {
	if c.RecordedMs == nil {
		return "–"
	}
	return (time.Duration(*c.RecordedMs) * time.Millisecond).String()
}

// callStatus returns the status of a call, or "failed" if its result reports an error.
func callStatus(c client.ToolCall) string {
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
	row("CALL", "TOOL", "STATUS", "OFFSETS", "TOOK", "RUN", "ARGUMENTS", "RESULT", "OUTCOME")
	for _, c := range calls {
		row(cli.Shorten(c.ToolCallID, 24), cli.Shorten(c.Name, 24), callStatus(c), cli.Span(c), recordedDuration(c), runsCell(c),
			cli.Shorten(c.Arguments, 40), cli.Shorten(cli.ResultText(c), 40), cmp.Or(cli.OneLine(string(c.Outcome)), "–"))
	}
	return tw.Flush()
}
