package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/erase"
)

// eraseCmd deletes threads, and says when their content has left all files.
type eraseCmd struct {
	cli.Connection
	Prefix  *string `help:"Delete all threads and schedules whose id begins with this text, and what TanStack AI has stored about them. Open runs are cancelled." env:"-" placeholder:"TEXT"`
	Streams bool    `help:"Also delete all other plain streams whose name begins with --prefix." env:"-"`
	Partial bool    `help:"Accept a prefix that ends inside a word, as ana does in anabel:chat-1." env:"-"`
	Wait    bool    `help:"Erase all deleted content now, and end when nodes and archive are clean. The archive loses the backup of earlier states." env:"-"`
	Yes     bool    `help:"Do not ask on a terminal." env:"-"`
	Output  string  `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// eraseTimeout is how long the command waits for a run to end, and for a node or an archive that has a problem.
const eraseTimeout = 20 * time.Second

// Run deletes the threads and reports where their content still is. It fails if the report cannot say by when it is gone.
func (c *eraseCmd) Run(ctx context.Context, t *cli.Terminal) error {
	job := erase.Job{Streams: c.Streams, Partial: c.Partial, Wait: c.Wait, Timeout: eraseTimeout, Progress: t.Err}
	switch {
	case c.Prefix == nil && c.Streams:
		return cli.UsageError("--streams needs --prefix")
	case c.Prefix == nil && !c.Wait:
		return cli.UsageError("give --prefix to delete threads, or --wait to erase what is already deleted")
	case c.Prefix != nil && *c.Prefix == "":
		return cli.UsageError("--prefix is empty; that would delete all threads")
	case c.Prefix != nil:
		job.Prefix = *c.Prefix
	}
	if !c.Yes && cli.IsKeyboard(t.In) {
		job.Confirm = func(prompt string) (bool, error) { return t.Confirm(ctx, prompt) }
	}
	var err error
	if job.Client, err = c.ConnectToOne(ctx, t); err != nil {
		return err
	}
	report, err := job.Run(ctx)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, report)
	} else {
		report.Print(t.Out)
	}
	if err == nil && len(report.NotReached) > 0 {
		err = errors.New("the erasure is not complete:\n" + strings.Join(report.NotReached, "\n"))
	}
	return err
}
