package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// replayCmd sends a host's whole stream again.
type replayCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	File  string      `arg:"" optional:"" default:"-" help:"File with the stream from its first event: one event per line, a JSON array or a saved event stream. - means standard input."`
	cli.Connection
	Epoch  uint64 `help:"The epoch of your lease." required:"" placeholder:"N"`
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run replays until the input ends. It skips events that the run already has and appends the missing ones.
func (c *replayCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	in, err := cli.OpenEvents(c.File, t)
	if err != nil {
		return err
	}
	// A file is checked in full before the first write. A pipe can be read only once, so its invalid lines show during the replay.
	if err := in.Check(); err != nil {
		in.Close()
		return fmt.Errorf("%w; nothing was written", err)
	}
	r, err := cl.Replay(ctx, c.RunID, event.Epoch(c.Epoch), func() (io.ReadCloser, error) { return in, nil }, nil)
	if _, ok := errors.AsType[*eventfile.LineError](err); ok {
		return fmt.Errorf("%w; the events before it are in the run. Correct the line and replay the whole input again", err)
	}
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, r)
	}
	fmt.Fprintf(t.Out, "%s matched, %d skipped, %d appended; the tail is %d\n", cli.Plural(r.Matched, "event"), r.Skipped, r.Appended, r.Tail)
	return nil
}
