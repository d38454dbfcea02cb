package main

import (
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// threadsCmd lists threads.
type threadsCmd struct {
	cli.Connection
	Prefix  string `help:"Only threads whose id begins with this text." placeholder:"TEXT"`
	Summary bool   `help:"Add each thread's title, and with -o json its tool calls and tokens. A table in a terminal always has titles."`
	Max     int    `help:"Maximum number of threads. 0: all." default:"100"`
	Output  string `short:"o" enum:"text,json" default:"text" help:"text, or json: one thread per line."`
}

// Run prints the listing.
func (c *threadsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Max < 0 {
		return cli.UsageError("--max must not be negative")
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	c.Summary = withSummaries(c.Summary, c.Output, t)
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	if c.Output == "text" {
		fmt.Fprintln(tw, "THREAD\tRUNS\tOPEN\tLAST ACTIVITY"+titleHeading(c.Summary))
	}
	n := 0
	q := client.ThreadListQuery{Prefix: c.Prefix, Summary: c.Summary, Limit: min(c.Max, event.DefaultRunLimit)}
	for thread, err := range cl.ListThreads(ctx, q) {
		if err != nil {
			return err
		}
		if c.Output == "json" {
			err = cli.PrintJSONLine(t.Out, thread)
		} else {
			_, err = fmt.Fprintf(tw, "%s\t%d\t%d\t%s%s\n", cli.OneLine(string(thread.ThreadID)), thread.Runs, len(thread.ActiveRuns),
				cli.Clock(thread.LastActivity), titleCell(thread.Summary))
		}
		if err != nil {
			return err
		}
		if n++; n == c.Max {
			break
		}
	}
	return tw.Flush()
}
