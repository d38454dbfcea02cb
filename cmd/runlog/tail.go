package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// tailCmd follows a run, or all runs of a thread.
type tailCmd struct {
	RunID event.RunID `arg:"" optional:"" name:"run" help:"The run's id."`
	cli.Connection
	Thread event.ThreadID `help:"Follow all runs of this thread, until Ctrl-C." placeholder:"ID"`
	After  string         `help:"With --thread: the cursor after which to start." type:"word" placeholder:"CURSOR"`
	From   uint64         `help:"The offset at which to start." default:"0" placeholder:"OFFSET"`
	Follow bool           `help:"Wait for new events. --no-follow prints only the existing ones." default:"true" negatable:""`
	Output string         `short:"o" enum:"text,json" default:"text" help:"text, or json: the events as they were appended, one per line."`
}

// Run prints events until the run ends. Ctrl-C also ends the command. That is an error only with --no-follow.
func (c *tailCmd) Run(ctx context.Context, t *cli.Terminal) error {
	switch {
	case (c.RunID == "") == (c.Thread == ""):
		return cli.UsageError("give either a run or --thread")
	case c.Thread == "" && c.After != "":
		return cli.UsageError("--after requires --thread")
	case c.Thread != "" && c.From != 0:
		return cli.UsageError("--from requires a run; for a thread use --after with a cursor")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(t.Out)
	defer out.Flush()
	print, finish := c.printer(out)
	defer finish()
	if c.Thread != "" {
		return c.thread(ctx, cl, t, out, print)
	}
	if !c.Follow {
		return c.printExisting(ctx, cl, print)
	}
	for rec, err := range cl.Tail(ctx, c.RunID, event.Offset(c.From)) {
		if err != nil {
			if errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return nil
			}
			return err
		}
		print(rec)
		if err := out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// thread prints the events of a thread. With --no-follow it prints only the existing ones.
func (c *tailCmd) thread(ctx context.Context, cl *client.Client, t *cli.Terminal, out *bufio.Writer, print func(event.Record)) error {
	var at event.ThreadCursor
	if c.After != "" {
		var err error
		if at, err = event.ParseThreadCursor(c.After); err != nil {
			return cli.UsageError("--after is " + err.Error())
		}
	}
	// Read the thread without its messages, only to learn whether it has a run. A command that follows the thread goes on after an
	// error here.
	thread, err := cl.Thread(ctx, c.Thread, client.ThreadQuery{Limit: 1, Messages: new(int), Linearizable: true})
	if err != nil && !c.Follow {
		return err
	}
	if err == nil && len(thread.Runs) == 0 {
		wait := ""
		if c.Follow {
			wait = ". The command waits for the first one"
		}
		fmt.Fprintf(t.Err, "thread %s has no run%s\n", cli.OneLine(string(c.Thread)), wait)
	}
	records := cl.ThreadTail
	if !c.Follow {
		// A zero cursor means that the thread has no events.
		if thread.Cursor == (event.ThreadCursor{}) {
			return nil
		}
		records = cl.ThreadEvents
	}
	for rec, err := range records(ctx, c.Thread, at) {
		if err != nil {
			if c.Follow && errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return nil
			}
			return err
		}
		print(rec.Record)
		if err := out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// printExisting prints the existing events of the run.
func (c *tailCmd) printExisting(ctx context.Context, cl *client.Client, print func(event.Record)) error {
	for from := event.Offset(c.From); ; {
		page, err := cl.Events(ctx, c.RunID, client.EventsQuery{From: from})
		if err != nil {
			return err
		}
		for _, rec := range page.Records {
			print(rec)
		}
		from += event.Offset(len(page.Records))
		if len(page.Records) == 0 || from >= page.Tail {
			return nil
		}
	}
}

func (c *tailCmd) printer(out *bufio.Writer) (print func(event.Record), finish func()) {
	if c.Output == "json" {
		return func(r event.Record) {
			out.Write(r.Raw)
			out.WriteByte('\n')
		}, func() {}
	}
	s := cli.NewScreen(out)
	return s.Show, s.Finish
}
