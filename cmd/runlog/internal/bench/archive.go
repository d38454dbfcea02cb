package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
)

// archiveCmd puts the load of [sustainedCmd] on two new clusters, one after the other. The second one has an archive
// in a directory. By default, a node keeps its own copy of an archived run for a day, and then checks and drops it. Here that
// time is 0, so that the measurement includes this work.
type archiveCmd struct{ sustainedCmd }

// archivePoint is the JSON of the measurement.
type archivePoint struct {
	Off sustainedPoint `json:"off"`
	On  sustainedPoint `json:"on"`
	// Share is the number of runs with the archive, divided by the number without it.
	Share float64 `json:"share"`
	// Status is from the end of the load. It shows whether the archive has kept up.
	Status event.ArchiveStatus `json:"status"`
}

// Run measures both clusters and prints the comparison.
func (c *archiveCmd) Run(ctx context.Context, t *cli.Terminal) (err error) {
	var p archivePoint
	if p.Off, _, err = c.measureCluster(ctx, t, false); err != nil {
		return err
	}
	if p.On, p.Status, err = c.measureCluster(ctx, t, true); err != nil {
		return err
	}
	p.Share = float64(p.On.Runs) / float64(max(p.Off.Runs, 1))
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintf(t.Out, "archive off: %s\narchive on:  %s\n", c.summary(p.Off), c.summary(p.On))
	fmt.Fprintf(t.Out, "with the archive: %.1f %% of the runs. At the end, %d runs were in %d packs, %d waited, and the backup was %s behind\n",
		100*p.Share, p.Status.ArchivedRuns, p.Status.Packs, p.Status.WaitingRuns, time.Duration(p.Status.BackupLagMs)*time.Millisecond)
	if first := cmp.Or(p.Off.FirstErr, p.On.FirstErr); first != "" {
		fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(first))
	}
	return nil
}

// measureCluster measures one cluster, with an archive if on is true. Then it removes the cluster's data.
func (c *archiveCmd) measureCluster(ctx context.Context, t *cli.Terminal, on bool) (p sustainedPoint, status event.ArchiveStatus, err error) {
	if c.Data != "" {
		if err := os.MkdirAll(c.Data, 0o700); err != nil {
			return p, status, err
		}
	}
	dir, err := os.MkdirTemp(c.Data, "runlog-cluster-")
	if err != nil {
		return p, status, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	local := supervise.Local{Data: dir}
	if on {
		if local.Archive, err = filepath.Abs(supervise.ArchiveIn(dir)); err != nil {
			return p, status, err
		}
	}
	cluster, err := startLocal(ctx, t, local)
	if err != nil {
		return p, status, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	cl, _, err := connect(ctx, &cli.Connection{Server: []string{cluster.Nodes[0].URL()}})
	if err == nil && on {
		_, err = cl.SetArchive(ctx, event.ArchiveChange{Enabled: new(true), KeepLocalMs: new(int64(0))})
	}
	if err == nil {
		p, err = c.measure(ctx, t, cluster.Nodes)
	}
	if err == nil {
		status, err = cl.Archive(ctx)
	}
	if err == nil && status.Problem != "" {
		err = fmt.Errorf("the archive did not work: %s", status.ProblemDetail)
	}
	return p, status, err
}
