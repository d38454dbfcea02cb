package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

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
	cl, err := c.Client()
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
	return printTools(t.Out, h.ToolCalls)
}

// printTools prints one line per tool call.
func printTools(w io.Writer, calls []client.ToolCall) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "CALL\tTOOL\tSTATUS\tOFFSETS\tARGUMENTS\tRESULT")
	for _, c := range calls {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", cli.Shorten(c.ToolCallID, 24), cli.Shorten(c.Name, 24), cli.OneLine(string(c.Status)),
			cli.Span(c), cli.Shorten(c.Arguments, 40), cli.Shorten(cli.ResultText(c), 40))
	}
	return tw.Flush()
}
