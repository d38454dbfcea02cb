package main

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// threadsCmd lists threads. The tags env:"-" and file:"-" keep a filter from getting its value from the environment or from the
// configuration file, where the same name can be meant for another command.
type threadsCmd struct {
	cli.Connection
	Prefix     string          `help:"Only threads whose id begins with this text." placeholder:"TEXT"`
	Agent      event.AgentName `type:"word" help:"Only threads whose newest run is for the agent with this name." env:"-" file:"-" placeholder:"NAME"`
	Metadata   []cli.LabelFlag `help:"Only threads with this value in their metadata. Repeat the flag for more values." sep:"none" env:"-" file:"-" placeholder:"NAME=VALUE"`
	Since      *cli.TimeFlag   `help:"Only threads whose last activity was at this time or later: an age such as 2h or 7d, or a date." env:"-" file:"-" placeholder:"TIME"`
	Until      *cli.TimeFlag   `help:"Only threads whose last activity was before this time." env:"-" file:"-" placeholder:"TIME"`
	NoChildren bool            `help:"Leave out the threads of child runs, such as sub-agents and deferred work." env:"-" file:"-"`
	Summary    bool            `help:"Add each thread's agent and title, and with -o json its tool calls and tokens. A table in a terminal always has titles."`
	Max        int             `help:"Maximum number of threads. 0: all." default:"100"`
	Output     string          `short:"o" enum:"text,json" default:"text" help:"text, or json: one thread per line."`
}

// Validate rejects filters that no thread can match. The parser calls it.
func (c *threadsCmd) Validate() error { return cli.CheckFilters(c.Since, c.Until, c.Metadata) }

// Run prints the listing.
func (c *threadsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Max < 0 {
		return cli.UsageError("--max must not be negative")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	c.Summary = withSummaries(c.Summary, c.Output, t)
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	if c.Output == "text" {
		fmt.Fprintln(tw, "THREAD\tRUNS\tOPEN\tLAST ACTIVITY"+c.summaryCell("AGENT")+titleHeading(c.Summary))
	}
	n := 0
	q := client.ThreadListQuery{
		Prefix: c.Prefix, NoChildren: c.NoChildren, Summary: c.Summary, Limit: min(c.Max, event.DefaultRunLimit),
		Agent: c.Agent, Metadata: cli.Labels(c.Metadata), Since: (*event.Time)(c.Since), Until: (*event.Time)(c.Until),
	}
	for thread, err := range cl.ListThreads(ctx, q) {
		if err != nil {
			return err
		}
		if c.Output == "json" {
			err = cli.PrintJSONLine(t.Out, thread)
		} else {
			_, err = fmt.Fprintf(tw, "%s\t%d\t%d\t%s%s\n", cli.OneLine(string(thread.ThreadID)), thread.Runs, len(thread.ActiveRuns),
				cli.Clock(thread.LastActivity), c.summaryCell(string(thread.Agent))+titleCell(thread.Summary))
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

// summaryCell returns a cell that only a table with summaries has, with the tab before it.
func (c *threadsCmd) summaryCell(text string) string {
	if !c.Summary {
		return ""
	}
	return "\t" + cmp.Or(cli.OneLine(text), "–")
}
