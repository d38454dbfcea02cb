//go:build e2e

package faults

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
)

// archiveNow switches the archive on, and moves all ended runs there. The nodes keep no copies.
func (c *cluster) archiveNow() {
	c.t.Helper()
	c.persist("switch the archive on", func(ctx context.Context) error {
		_, err := c.Client.SetArchive(ctx, event.ArchiveChange{Enabled: new(true), KeepLocalMs: new(int64(0))})
		return err
	})
}

// awaitArchive waits until the status of the archive fulfils a condition.
func (c *cluster) awaitArchive(what string, holds func(event.ArchiveStatus) bool) {
	c.t.Helper()
	c.persist(what, func(ctx context.Context) error {
		s, err := c.Client.Archive(ctx)
		if err == nil && !holds(s) {
			err = fmt.Errorf("the status is %+v", s)
		}
		return err
	})
}

// checkArchive waits until the archive has caught up, and proves that the cluster can be restored from it.
func (c *cluster) checkArchive() {
	c.t.Helper()
	c.archiveNow()
	var backedUp uint64
	c.awaitArchive("the archive catches up", func(s event.ArchiveStatus) bool {
		backedUp = s.BackedUpIndex
		return s.Problem == "" && s.BackedUpIndex > 0 && s.BackupLagMs == 0 && s.WaitingRuns == 0
	})
	if c.lost { // the leader may not have noticed it yet. Package archive tests in virtual time how soon it does
		c.persist("the backup is mended", func(context.Context) error {
			_, index, err := c.replayArchive()
			if err == nil && index < backedUp {
				err = fmt.Errorf("the status has shown a backup up to index %d, but it ends at %d", backedUp, index)
			}
			if err == nil {
				_, err = c.try("verify", "--archive", c.archive)
			}
			return err
		})
		return
	}
	c.t.Log(c.Run("verify", "--archive", c.archive))
}

// replayArchive makes a backup file from the archive, and returns it with its index.
func (c *cluster) replayArchive() (file string, index uint64, err error) {
	c.t.Helper()
	file = filepath.Join(c.t.TempDir(), "runs.backup")
	out, err := c.try("backup", "--from-archive", c.archive, "-o", file)
	if err != nil {
		return "", 0, err
	}
	m := described.FindStringSubmatch(out)
	if m == nil {
		c.t.Fatalf("no index in %q", out)
	}
	index, err = strconv.ParseUint(m[1], 10, 64)
	return file, index, err
}

// try runs a command of the binary that may fail, and logs what it has printed.
func (c *cluster) try(args ...string) (string, error) {
	c.t.Helper()
	out, err := localnode.Command(c.t, args...)
	c.t.Log(out)
	return out, err
}
