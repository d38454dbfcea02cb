package faults

import (
	"context"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/crash"
)

// run runs a command that must succeed, and returns its output.
func (c *cluster) run(args ...string) string {
	c.t.Helper()
	out, err := crash.Command(c.t, args...)
	if err != nil {
		c.t.Fatalf("runlog %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// archiveNow switches the archive on, and moves all ended runs there. The nodes keep no copies.
func (c *cluster) archiveNow() {
	c.t.Helper()
	c.persist("switch the archive on", func(ctx context.Context) error {
		_, err := c.admin.SetArchive(ctx, event.ArchiveChange{Enabled: new(true), KeepLocalMs: new(int64(0))})
		return err
	})
}

// awaitArchive waits until the status of the archive fulfils a condition.
func (c *cluster) awaitArchive(what string, holds func(event.ArchiveStatus) bool) {
	c.t.Helper()
	c.persist(what, func(ctx context.Context) error {
		s, err := c.admin.Archive(ctx)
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
	c.awaitArchive("the archive catches up", func(s event.ArchiveStatus) bool {
		return s.Problem == "" && s.BackedUpIndex > 0 && s.BackupLagMs == 0 && s.WaitingRuns == 0
	})
	c.t.Log(c.run("verify", "--archive", c.archive))
}
