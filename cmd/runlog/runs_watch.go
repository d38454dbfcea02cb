package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// watch is `runlog runs --watch`. It prints the change feed, one change per line, until ctx is done.
func (c *runsCmd) watch(ctx context.Context, cl *client.Client, w io.Writer) error {
	from, err := cl.ChangesTail(ctx)
	if err != nil {
		return err
	}
	if c.From != nil {
		from = *c.From
	}
	print := c.changePrinter(w)
	if c.Output == "text" {
		fmt.Fprintf(w, "watching, starting at change %d\n", from)
	}
	for change, err := range cl.Changes(ctx, client.ChangesFrom{Offset: from, ThreadPrefix: c.ThreadPrefix, Edits: c.Edits}) {
		if err != nil {
			if errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return nil
			}
			return err
		}
		if !c.wants(&change.Change) {
			continue
		}
		if err := print(change); err != nil {
			return err
		}
	}
	return nil
}

// wants applies the filters that the request for the changes does not have.
func (c *runsCmd) wants(change *event.Change) bool {
	return strings.HasPrefix(string(change.RunID), c.Prefix) &&
		(c.Thread == "" || event.ThreadID(c.Thread) == change.ThreadID) &&
		(c.Holder == "" || event.HolderID(c.Holder) == change.Holder)
}

func (c *runsCmd) changePrinter(w io.Writer) func(client.PlacedChange) error {
	if c.Output == "json" {
		type changeWithOffset struct {
			Offset event.Offset `json:"offset"`
			event.Change
		}
		return func(p client.PlacedChange) error { return cli.PrintJSONLine(w, changeWithOffset(p)) }
	}
	return func(p client.PlacedChange) error {
		// An edit is a deletion, a purge or a patch. p.Change.Change is the kind of the change, such as "created".
		if p.Change.Change.IsEdit() {
			_, err := fmt.Fprintf(w, "%s  %-15s %s  thread %s\n", cli.Clock(p.Time), p.Change.Change, cli.OneLine(string(p.RunID)), cli.OneLine(string(p.ThreadID)))
			return err
		}
		holder := ""
		if p.Holder != "" {
			holder = " by " + cli.OneLine(string(p.Holder))
		}
		_, err := fmt.Fprintf(w, "%s  %-15s %s  %s, epoch %d%s, %d events\n", cli.Clock(p.Time), p.Change.Change,
			cli.OneLine(string(p.RunID)), p.Status, p.Epoch, holder, p.Tail)
		return err
	}
}
