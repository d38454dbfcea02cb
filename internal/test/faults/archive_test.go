//go:build e2e

package faults

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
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
	time.Sleep(time.Until(c.lostAt.Add(noticesWithin))) // the time that the leader is allowed
	c.archiveNow()
	var backedUp uint64
	c.awaitArchive("the archive catches up", func(s event.ArchiveStatus) bool {
		backedUp = s.BackedUpIndex
		return s.Problem == "" && s.BackedUpIndex > 0 && s.BackupLagMs == 0 && s.WaitingRuns == 0
	})
	c.t.Log(c.Run("verify", "--archive", c.archive))
	if c.lostAt.IsZero() {
		return
	}
	if _, index := c.replayArchive(); index < backedUp {
		c.t.Errorf("the status has shown a backup up to index %d, but it ends at %d", backedUp, index)
	}
}

// replayArchive makes a backup file from the archive, and returns it with its index.
func (c *cluster) replayArchive() (file string, index uint64) {
	c.t.Helper()
	file = filepath.Join(c.t.TempDir(), "runs.backup")
	out := c.Run("backup", "--from-archive", c.archive, "-o", file)
	c.t.Log(out)
	m := described.FindStringSubmatch(out)
	if m == nil {
		c.t.Fatalf("no index in %q", out)
	}
	index, _ = strconv.ParseUint(m[1], 10, 64) // the pattern accepts only digits
	return file, index
}
