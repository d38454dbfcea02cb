package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// searchCmd finds messages.
type searchCmd struct {
	Words []string `arg:"" help:"Words that must all be in one message. Words in double quotes must stand together: '\"has expired\"'."`
	cli.Connection
	cli.RunFilter
	Max    int    `help:"Maximum number of hits. 0: all." default:"20"`
	Output string `short:"o" enum:"text,json" default:"text" help:"text, or json: one hit per line."`
}

// Run prints the hits as they are found.
func (c *searchCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Max < 0 {
		return cli.UsageError("--max must not be negative")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	q := event.SearchQuery{Words: strings.Join(c.Words, " "), RunFilter: c.Filter(), Limit: event.MaxSearchLimit}
	// archived counts the runs that were not searched, because their events could not be read from the archive.
	var hits, scanned, archived uint64
	// Read page after page, until the response has no cursor or --max is reached.
	for more := true; more; more = q.Cursor != "" && (c.Max == 0 || hits < uint64(c.Max)) {
		if c.Max > 0 {
			q.Limit = min(c.Max-int(hits), event.MaxSearchLimit)
		}
		page, err := cl.Search(ctx, q)
		if err != nil {
			return err
		}
		for _, hit := range page.Hits {
			if err := c.print(t.Out, hit); err != nil {
				return err
			}
		}
		hits, scanned, archived = hits+uint64(len(page.Hits)), scanned+page.ScannedRuns, archived+page.ArchivedRuns
		q.Cursor = page.Cursor
	}
	fmt.Fprintf(t.Err, "%s in %s.\n", cli.Plural(hits, "hit"), cli.Plural(scanned, "searched run"))
	if q.Cursor != "" {
		fmt.Fprintln(t.Err, "There can be more hits. --max 0 shows all.")
	}
	warnSkippedRuns(t.Err, archived)
	return nil
}

func (c *searchCmd) print(w io.Writer, hit event.Hit) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(w, hit)
	}
	_, err := fmt.Fprintf(w, "%s  thread %s  offset %d  %s\n  %s\n", cli.OneLine(string(hit.RunID)), cli.OneLine(string(hit.ThreadID)),
		hit.Offset, cli.Shorten(cmp.Or(hit.Role, "unknown"), 24), cli.OneLine(hit.Snippet))
	return err
}

// warnSkippedRuns says how many runs a search or the statistics have skipped.
func warnSkippedRuns(w io.Writer, runs uint64) {
	if runs > 0 {
		fmt.Fprintf(w, "Skipped %s that the archive does not give. \"runlog cluster archive\" shows its state.\n", cli.Plural(runs, "run"))
	}
}
