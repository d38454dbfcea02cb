package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// clusterArchiveCmd prints the state of the archive, or changes its setting.
type clusterArchiveCmd struct {
	Switch string `arg:"" optional:"" name:"on|off" help:"on: write to the archive. off: pause writing and deleting. Archived runs can always be read."`
	cli.Connection
	KeepLocal string `help:"How long a node keeps its copy of an archived run: 0, 24h, 7d or forever." type:"word" placeholder:"DURATION"`
	TakeOver  bool   `help:"With on: continue after archive_conflict. First stop the other cluster that has this cluster's id."`
	Output    string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// archiveChangeTimeout is the timeout for a change of the setting. It is long, because the nodes first check the bucket.
const archiveChangeTimeout = 30 * time.Second

// Run changes the setting if the command line asks for it, and prints the status.
func (c *clusterArchiveCmd) Run(ctx context.Context, t *cli.Terminal) error {
	change, err := c.change()
	if err != nil {
		return err
	}
	status, err := c.send(ctx, t, change)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, status)
	} else {
		err = printArchive(t.Out, &status)
	}
	if err == nil && c.Switch == "on" && status.Problem == event.CodeArchiveConflict {
		return fmt.Errorf("%s: %s\n%s", status.Problem, cli.OneLine(status.ProblemDetail), c.conflictAdvice())
	}
	return err
}

func (c *clusterArchiveCmd) conflictAdvice() string {
	if c.TakeOver {
		return `The leader keeps trying to take over. "runlog cluster archive" shows when the conflict has ended`
	}
	return `Check --archive on the nodes. The other cluster can be a copy of this one, or an earlier restore of the same file.
If you need none of its writes, stop it and add --take-over. This deletes its objects for ever`
}

// change returns the change that the command line requests. It is the zero value if the command only prints the status.
func (c *clusterArchiveCmd) change() (change event.ArchiveChange, err error) {
	switch c.Switch {
	case "on", "off":
		change.Enabled = new(c.Switch == "on")
	case "":
	default:
		return change, cli.UsageError("the archive can be switched on or off. Its location is a flag of the nodes: serve --archive URL")
	}
	change.TakeOver = c.TakeOver
	if c.TakeOver && c.Switch != "on" {
		return change, cli.UsageError("--take-over needs on")
	}
	if c.KeepLocal != "" {
		if change.KeepLocalMs, err = parseDurationMs(c.KeepLocal, "forever"); err != nil {
			return change, cli.UsageError("--keep-local " + err.Error() + ", or forever")
		}
		// parseDurationMs returns nil for "forever", but in a change, nil means "leave it as it is".
		if change.KeepLocalMs == nil {
			change.KeepLocalMs = new(event.KeepLocalForever)
		}
	}
	return change, nil
}

// send makes the change, if there is one, and returns the status.
func (c *clusterArchiveCmd) send(ctx context.Context, t *cli.Terminal, change event.ArchiveChange) (event.ArchiveStatus, error) {
	// A change must not miss a cluster. So it uses ConnectToOne, which fails if the addresses belong to different clusters.
	connect := c.Connect
	if change != (event.ArchiveChange{}) {
		connect = c.ConnectToOne
	}
	cl, err := connect(ctx, t)
	if err != nil {
		return event.ArchiveStatus{}, err
	}
	status, err := cl.Archive(ctx) // fails soon if there is no cluster
	if err != nil || change == (event.ArchiveChange{}) {
		return status, err
	}
	// The cluster responds. The change itself can take long, so it gets a client that retries for longer.
	if cl, err = c.ConnectWithRetries(ctx, t, archiveChangeTimeout); err != nil {
		return status, err
	}
	status, err = cl.SetArchive(ctx, change)
	// A conflict means that another cluster with this cluster's id has written to the archive. After --take-over, the conflict
	// ends when the leader has deleted the objects of that cluster. Poll until then.
	until := time.Now().Add(archiveChangeTimeout)
	for err == nil && change.TakeOver && status.Problem == event.CodeArchiveConflict && time.Now().Before(until) {
		if err = sleep.For(ctx, time.Second/4); err == nil {
			status, err = cl.Archive(ctx)
		}
	}
	return status, err
}

// printArchive prints the status as a table. A base is the copy of the state with which the continuous backup begins. A pack is
// an object in the bucket with many ended runs.
func printArchive(w io.Writer, s *event.ArchiveStatus) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(name, format string, values ...any) {
		fmt.Fprintf(tw, "%s\t%s\n", name, cli.OneLine(fmt.Sprintf(format, values...)))
	}
	count := func(n int64, noun string) string { return cli.Plural(uint64(n), noun) }
	switch {
	case s.URL == "":
		line("archive", "none: start the nodes with --archive")
	case s.Enabled:
		line("archive", "on, %s", s.URL)
	default:
		line("archive", "off, %s", s.URL)
	}
	if s.KeepLocalMs == event.KeepLocalForever {
		line("keep local", "forever")
	} else {
		line("keep local", "%s", days(s.KeepLocalMs))
	}
	if s.BaseAt != nil {
		line("backup", "up to entry %d, %s behind, base of %s", s.BackedUpIndex, time.Duration(s.BackupLagMs)*time.Millisecond, cli.Moment(*s.BaseAt))
	} else if s.Enabled {
		line("backup", "no base yet")
	}
	line("runs", "%d archived, %d waiting", s.ArchivedRuns, s.WaitingRuns)
	line("packs", "%d, %s", s.Packs, count(s.Bytes, "byte"))
	if s.DamagedPacks > 0 {
		line("damaged", "%s", count(s.DamagedPacks, "pack"))
	}
	if s.InheritedPacks > 0 {
		line("inherited", "%s in the folder of an earlier cluster: do not delete it yet", count(s.InheritedPacks, "pack"))
	}
	if s.OldestErasureAt != nil {
		line("erasure", "pending for deletions since %s", cli.Moment(*s.OldestErasureAt))
	}
	if s.Problem != "" {
		line("problem", "%s: %s", s.Problem, s.ProblemDetail)
	}
	for _, warning := range s.Warnings {
		line("warning", "%s", warning)
	}
	return tw.Flush()
}
