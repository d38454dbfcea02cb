package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// statsCmd counts runs, tool calls and tokens.
type statsCmd struct {
	cli.Connection
	cli.RunFilter
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the statistics.
func (c *statsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	stats, err := cl.Stats(ctx, c.Filter())
	if err != nil {
		return err
	}
	defer c.warnAboutChildren(t.Err)
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, stats)
	}
	if err := printStats(t.Out, &stats); err != nil {
		return err
	}
	// The node counts from the newest run back, for a limited time. stats.Since is how far it has come.
	if !stats.Complete {
		fmt.Fprintf(t.Err, "The node had no time for older runs. Repeat the command, or count them with --until %d.\n", stats.Since)
	}
	warnSkippedRuns(t.Err, stats.ArchivedRuns)
	return nil
}

// warnAboutChildren says how to count the children that a filter can leave out. A child has its own id, thread, agent and metadata.
func (c *statsCmd) warnAboutChildren(w io.Writer) {
	switch {
	case c.Thread != "":
		fmt.Fprintf(w, "Child runs are not counted. Count them with --thread-prefix %q in place of --thread.\n", c.Thread+"/")
	case len(c.Metadata) > 0 || c.Agent != "" || c.Tool != "" || c.Prefix != "":
		fmt.Fprintln(w, "Child runs are counted only if they match the filters themselves. To include all children, select with --thread-prefix instead.")
	}
}

func printStats(w io.Writer, stats *event.Stats) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, runCounts(stats))
	if len(stats.Tools) > 0 {
		fmt.Fprintln(tw, "\nTOOL\tCALLS\tFAILED\tINTERRUPTED\tP50 MS\tP99 MS\tDENIED")
	}
	for _, t := range stats.Tools {
		fmt.Fprintf(tw, "%s\t%d\t%d\t%d\t%s\t%s\t%d\n", nameCell(t.Name), t.Calls, t.Failed, t.Interrupted, msCell(t.P50Ms), msCell(t.P99Ms), t.Denied)
	}
	printTokens(tw, stats.Usage)
	return tw.Flush()
}

// printTokens prints a row for each model. The column of cached tokens is there only if a model has some.
func printTokens(w io.Writer, usage []event.ModelUsage) {
	cached := slices.ContainsFunc(usage, func(u event.ModelUsage) bool { return u.CachedInputTokens > 0 })
	row := func(provider, model string, input, output, cachedInput any) {
		fmt.Fprintf(w, "%s\t%s\t%v\t%v", provider, model, input, output)
		if cached {
			fmt.Fprintf(w, "\t%v", cachedInput)
		}
		fmt.Fprintln(w)
	}
	if len(usage) > 0 {
		row("\nPROVIDER", "MODEL", "INPUT TOKENS", "OUTPUT TOKENS", "CACHED INPUT")
	}
	for _, u := range usage {
		row(nameCell(u.Provider), nameCell(u.Model), u.InputTokens, u.OutputTokens, u.CachedInputTokens)
	}
}

// runCounts returns a line such as "3 runs since 2026-01-02 15:04:05: 2 completed, 1 failed". Open runs without a host are
// "queued", because "waiting" is the status of a run that has ended with an interrupt.
func runCounts(stats *event.Stats) string {
	var total, queued uint64
	var counts []string
	add := func(n uint64, word string) {
		if n > 0 {
			total += n
			counts = append(counts, fmt.Sprintf("%d %s", n, word))
		}
	}
	// Waits counts the open runs without a host, by what they wait for. They are included in the status "running".
	for _, n := range stats.Waits {
		queued += n
	}
	for _, status := range []event.Status{
		event.StatusRunning, event.StatusCompleted, event.StatusWaiting, event.StatusCancelled, event.StatusFailed, event.StatusLost,
	} {
		if status == event.StatusRunning {
			add(stats.Runs[status]-queued, "running")
			add(queued, "queued")
		} else {
			add(stats.Runs[status], string(status))
		}
	}
	line := cli.Plural(total, "run")
	if stats.Since > 0 {
		line += " since " + cli.Clock(stats.Since)
	}
	if total > 0 {
		line += ": " + strings.Join(counts, ", ")
	}
	return line
}

func nameCell(name string) string { return cmp.Or(cli.Shorten(name, 60), "–") }

func msCell(ms *int64) string {
	if ms == nil {
		return "–"
	}
	return strconv.FormatInt(*ms, 10)
}
