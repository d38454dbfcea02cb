package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// runsCmd lists runs.
type runsCmd struct {
	cli.Connection
	Status string      `help:"Only runs with this status: running, completed, waiting, cancelled, failed or lost." enum:",running,completed,waiting,cancelled,failed,lost" default:"" placeholder:"STATUS"`
	Lease  string      `help:"Only runs with this lease state: held, lapsed (expired), released or none." enum:",held,lapsed,released,none" default:"" placeholder:"STATE"`
	Holder string      `help:"Only runs of this holder." placeholder:"ID"`
	Thread string      `help:"Only runs of this thread." placeholder:"ID"`
	Parent string      `help:"Only runs with this parent." placeholder:"RUN"`
	Caller event.RunID `type:"word" help:"Only the children of this run." env:"-" file:"-" placeholder:"RUN"`
	Prefix string      `help:"Only runs whose id begins with this text." placeholder:"TEXT"`
	Wait   string      `help:"Only runs without a host that wait for this: thread, time, message, calls, caller, limit, pause or host." enum:",thread,time,message,calls,caller,limit,pause,host" default:"" env:"-" file:"-" placeholder:"REASON"`
	cli.ListFilter
	Tool            string        `help:"Only runs that called this tool." env:"-" file:"-" placeholder:"NAME"`
	Cause           event.Cause   `help:"Only the runs of one row of runlog stats --by cause, such as agent_failed:TypeError." env:"-" file:"-" placeholder:"CODE:EXCEPTION"`
	InheritMetadata bool          `help:"With --cause: let --metadata and --agent select the runs that statistics count for them." default:"true" negatable:"" env:"-" file:"-"`
	MinDuration     time.Duration `help:"Only runs that have lasted at least so long, such as 30s. It counts from their creation to their last event." env:"-" file:"-" placeholder:"DURATION"`
	Oldest          bool          `help:"Oldest first."`
	Within          *int64        `name:"expires-within-ms" help:"Only runs whose lease ends within this number of milliseconds." placeholder:"MS"`
	Watch           bool          `help:"Print new changes of runs until Ctrl-C. Filter with --prefix, --thread-prefix, --thread and --holder."`
	From            *event.Offset `help:"With --watch: begin at the change with this offset." env:"-" file:"-" placeholder:"OFFSET"`
	Edits           bool          `help:"With --watch: also print deletions, purges and patches." env:"-" file:"-"`
	Summary         bool          `help:"Add each run's title, and with -o json its tool calls, its tokens and the cause of its failure. A table in a terminal always has titles."`
	Max             int           `help:"Maximum number of runs. 0: all." default:"100"`
	Output          string        `short:"o" enum:"text,json" default:"text" help:"text, or json: one run per line."`
}

// Run prints the listing.
func (c *runsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if err := c.check(); err != nil {
		return err
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	if c.Watch {
		return c.watch(ctx, cl, t.Out)
	}
	if c.Cause != "" {
		if err := noteHiddenExceptions(ctx, cl, t.Err); err != nil {
			return err
		}
	}
	c.Summary = withSummaries(c.Summary, c.Output, t)
	var pending []listedRun
	listed := 0
	for run, err := range cl.Runs(ctx, c.query()) {
		if err != nil && len(pending) > 0 {
			return cmp.Or(c.print(ctx, cl, t, pending), err)
		}
		if err != nil {
			return err
		}
		pending = append(pending, listedRun{Run: run})
		if listed++; listed == c.Max {
			break
		}
		// A table needs all rows for the widths of its columns. JSON does not, and can have millions of runs.
		if c.Output == "json" && len(pending) == event.MaxRunLimit {
			if err := c.print(ctx, cl, t, pending); err != nil {
				return err
			}
			pending = pending[:0]
		}
	}
	return c.print(ctx, cl, t, pending)
}

// check rejects flags that would have no effect.
func (c *runsCmd) check() error {
	if err := c.Cause.Check(); c.Cause != "" && err != nil {
		return cli.UsageError("--cause " + err.Error())
	}
	switch {
	case c.Max < 0:
		return cli.UsageError("--max must not be negative")
	case c.Watch && c.hasListOnlyFlags():
		return cli.UsageError("--watch can only be filtered with --prefix, --thread-prefix, --thread and --holder")
	case !c.Watch && (c.From != nil || c.Edits):
		return cli.UsageError("--from and --edits need --watch")
	}
	return nil
}

// hasListOnlyFlags reports whether a flag is set that applies to a list of runs, but not to the change feed.
func (c *runsCmd) hasListOnlyFlags() bool {
	byState := c.Status != "" || c.Lease != "" || c.Wait != "" || c.Cause != "" || c.Tool != ""
	byOrigin := c.Parent != "" || c.Caller != "" || c.Agent != ""
	byTime := c.Within != nil || c.Since != nil || c.Until != nil || c.MinDuration != 0
	return byState || byOrigin || byTime || len(c.Metadata) > 0 || c.Oldest
}

func (c *runsCmd) query() event.RunQuery {
	q := event.RunQuery{
		Status:      event.Status(c.Status),
		Lease:       event.LeaseState(c.Lease),
		Holder:      event.HolderID(c.Holder),
		ThreadID:    event.ThreadID(c.Thread),
		ParentRunID: event.RunID(c.Parent),
		Prefix:      c.Prefix,
		Wait:        event.WaitReason(c.Wait),
		Caller:      c.Caller,
		Tool:        c.Tool,
		Cause:       c.Cause,

		ExpiresWithinMs: c.Within,
		MinDurationMs:   c.MinDuration.Milliseconds(),
		InheritMetadata: c.Cause != "" && c.InheritMetadata,
		Summary:         c.Summary,
		Ascending:       c.Oldest,
		Limit:           event.MaxRunLimit,
	}
	c.AddTo(&q)
	if c.Max > 0 {
		q.Limit = min(c.Max, q.Limit)
	}
	return q
}

func (c *runsCmd) print(ctx context.Context, cl *client.Client, t *cli.Terminal, runs []listedRun) error {
	if c.Output == "text" || c.Summary {
		if err := addCauses(ctx, cl, runs); err != nil {
			fmt.Fprintf(t.Err, "Some failed runs lack their cause: %s\n", cli.OneLine(err.Error()))
		}
	}
	if c.Output == "text" {
		return c.printTable(t, runs)
	}
	for _, r := range runs {
		if err := cli.PrintJSONLine(t.Out, r); err != nil {
			return err
		}
	}
	return nil
}

// The characters of a cause in a table: few on a screen, and enough for grep otherwise.
const causeWidthOnScreen, causeWidth = 60, 400

// printTable prints one line per run. It has the column CAUSE only if a run has failed.
func (c *runsCmd) printTable(t *cli.Terminal, runs []listedRun) error {
	width, hasCauses := causeWidth, slices.ContainsFunc(runs, hasFailed)
	if t.Screen {
		width = causeWidthOnScreen
	}
	causeCell := func(text string) string {
		if !hasCauses {
			return ""
		}
		return cmp.Or(cli.Shorten(strings.Join(strings.Fields(text), " "), width), "–") + "\t"
	}
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "RUN\tSTATUS\tEVENTS\tEPOCH\tLEASE\tAGENT\tUPDATED\t"+causeCell("CAUSE")+"THREAD"+titleHeading(c.Summary))
	for _, r := range runs {
		fmt.Fprintf(tw, "%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s%s%s\n", cli.OneLine(string(r.RunID)), r.Status, r.Tail, r.Epoch, leaseCell(r.Run),
			cmp.Or(cli.OneLine(string(r.Agent)), "–"), cli.Clock(r.UpdatedAt), causeCell(r.Cause), cli.OneLine(string(r.ThreadID)), titleCell(r.Summary))
	}
	return tw.Flush()
}

// leaseCell says who has a run. If the run has no host, it says why.
func leaseCell(r event.Run) string {
	switch {
	case r.Lease != nil && r.Ended: // the run only remembers its last lease
		return fmt.Sprintf("ended (%s)", cli.Shorten(string(r.Lease.Holder), 24))
	// The run waits on purpose: for a time, a message or its children.
	case r.Wait != nil && slices.Contains([]event.WaitReason{event.WaitTime, event.WaitMessage, event.WaitCalls}, r.Wait.For):
		return cli.Waits(r) // any host continues it, so the last one does not matter
	// The run has or has had a host. If it waits for the next one, the cell adds the reason, unless that is just "any host".
	case r.Lease != nil:
		cell := fmt.Sprintf("%s (%s)", r.Lease.State, cli.Shorten(string(r.Lease.Holder), 24))
		if r.Wait != nil && (r.Wait.For != event.WaitHost || r.Agent != "") {
			cell += ", " + cli.Waits(r)
		}
		return cell
	// The run has never had a host.
	case r.Wait != nil:
		return cli.Waits(r)
	// The run was queued, and an open run of its thread has taken its messages from the inbox.
	case r.TakenBy != "":
		return "taken by " + cli.OneLine(string(r.TakenBy))
	// The run was cancelled in the queue, before its turn.
	case r.Skipped:
		return "skipped"
	}
	return "–"
}

// withSummaries reports whether a list has summaries. A table has them by default only in a terminal, because scripts
// rely on its last column.
func withSummaries(requested bool, output string, t *cli.Terminal) bool {
	return requested || output == "text" && t.Screen
}

// titleHeading returns the heading of the last column of a list with summaries, with the tab before it.
func titleHeading(summaries bool) string {
	if !summaries {
		return ""
	}
	return "\tTITLE"
}

// titleCell returns a row's cell under [titleHeading].
func titleCell(s *event.Summary) string {
	if s == nil {
		return ""
	}
	return "\t" + cmp.Or(cli.Shorten(strings.Join(strings.Fields(s.Title), " "), 60), "–")
}
