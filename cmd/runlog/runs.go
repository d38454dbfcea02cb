package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// runsCmd lists runs.
type runsCmd struct {
	cli.Connection
	Status  string `help:"Only runs with this status: running, completed, waiting, cancelled, failed or lost." enum:",running,completed,waiting,cancelled,failed,lost" default:"" placeholder:"STATUS"`
	Lease   string `help:"Only runs with this lease state: held, lapsed (expired), released or none." enum:",held,lapsed,released,none" default:"" placeholder:"STATE"`
	Holder  string `help:"Only runs of this holder." placeholder:"ID"`
	Thread  string `help:"Only runs of this thread." placeholder:"ID"`
	Parent  string `help:"Only runs with this parent." placeholder:"RUN"`
	Prefix  string `help:"Only runs whose id begins with this text." placeholder:"TEXT"`
	Oldest  bool   `help:"Oldest first."`
	Within  *int64 `name:"expires-within-ms" help:"Only runs whose lease ends within this number of milliseconds." placeholder:"MS"`
	Watch   bool   `help:"Print new changes of runs until Ctrl-C. Filter with --prefix, --thread and --holder."`
	Summary bool   `help:"With -o json: add each run's title, tool calls and tokens."`
	Max     int    `help:"Maximum number of runs. 0: all." default:"100"`
	Output  string `short:"o" enum:"text,json" default:"text" help:"text, or json: one run per line."`
}

// Run prints the listing.
func (c *runsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if err := c.check(); err != nil {
		return err
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Watch {
		return c.watch(ctx, cl, t.Out)
	}
	print, flush := c.printer(t.Out)
	n := 0
	for run, err := range cl.Runs(ctx, c.query()) {
		if err != nil {
			return err
		}
		if err := print(run); err != nil {
			return err
		}
		if n++; n == c.Max {
			break
		}
	}
	return flush()
}

// check rejects flags that would have no effect.
func (c *runsCmd) check() error {
	switch {
	case c.Max < 0:
		return cli.UsageError("--max must not be negative")
	case c.Watch && (c.Status != "" || c.Lease != "" || c.Parent != "" || c.Oldest || c.Within != nil):
		return cli.UsageError("--watch can only be filtered with --prefix, --thread and --holder")
	}
	return nil
}

func (c *runsCmd) query() event.RunQuery {
	q := event.RunQuery{
		Status:      event.Status(c.Status),
		Lease:       event.LeaseState(c.Lease),
		Holder:      event.HolderID(c.Holder),
		ThreadID:    event.ThreadID(c.Thread),
		ParentRunID: event.RunID(c.Parent),
		Prefix:      c.Prefix,

		ExpiresWithinMs: c.Within,
		Summary:         c.Output == "text" || c.Summary,
		Ascending:       c.Oldest,
		Limit:           event.MaxRunLimit,
	}
	if c.Max > 0 {
		q.Limit = min(c.Max, q.Limit)
	}
	return q
}

func (c *runsCmd) printer(w io.Writer) (print func(event.Run) error, flush func() error) {
	if c.Output == "json" {
		return func(r event.Run) error { return cli.PrintJSONLine(w, r) }, func() error { return nil }
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "RUN\tSTATUS\tEVENTS\tEPOCH\tLEASE\tUPDATED\tTHREAD\tTITLE")
	return func(r event.Run) error {
		lease := "–"
		if r.Lease != nil {
			state := string(r.Lease.State)
			if r.Ended { // the run only remembers its last lease
				state = "ended"
			}
			lease = fmt.Sprintf("%s (%s)", state, cli.Shorten(string(r.Lease.Holder), 24))
		}
		_, err := fmt.Fprintf(tw, "%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\n", cli.OneLine(string(r.RunID)), r.Status, r.Tail, r.Epoch, lease,
			cli.Clock(r.UpdatedAt), cli.OneLine(string(r.ThreadID)), titleCell(r.Summary))
		return err
	}, tw.Flush
}

// titleCell returns the title of a summary for the last column of a table.
func titleCell(s *event.Summary) string {
	if s == nil || s.Title == "" {
		return "–"
	}
	return cli.Shorten(strings.Join(strings.Fields(s.Title), " "), 60)
}
