//go:build e2e

package main

import (
	"context"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// backedUp waits until the archive has all ended runs in packs of the cluster itself, or, with the argument "log", only
// all entries. It uses the access file in RUNLOG_ACCESS, which must name one node.
func backedUp(ts *testscript.TestScript, neg bool, args []string) {
	access, err := client.ReadAccess(ts.MkAbs(ts.Getenv("RUNLOG_ACCESS")))
	ts.Check(err)
	cl, err := client.New(client.Config{Servers: access.Servers, Access: access, RetryFor: time.Minute})
	ts.Check(err)
	await.Until(waiter{ts}, "the archive has caught up", func() bool {
		s, err := cl.Archive(context.Background())
		ts.Check(err)
		cluster, err := cl.Cluster(context.Background())
		ts.Check(err)
		return s.BackedUpIndex >= cluster.Nodes[0].AppliedIndex && (len(args) > 0 || s.WaitingRuns+s.InheritedPacks == 0)
	})
}

// awaitArchive waits until the status of the archive at N1 fulfils a condition.
func awaitArchive(ts *testscript.TestScript, what string, holds func(event.ArchiveStatus) bool) {
	cl, err := client.New(client.Config{Servers: []string{ts.Getenv("N1")}})
	ts.Check(err)
	await.Until(waiter{ts}, what, func() bool {
		s, err := cl.Archive(context.Background())
		return err == nil && holds(s)
	})
}

// archived waits until the archive has a number of runs and a complete backup, and no run waits.
func archived(ts *testscript.TestScript, neg bool, args []string) {
	awaitArchive(ts, "the runs are archived", func(s event.ArchiveStatus) bool {
		backedUp := s.BaseAt != nil && s.BackupLagMs == 0 && s.Problem == ""
		return backedUp && s.WaitingRuns == 0 && strconv.FormatInt(s.ArchivedRuns, 10) == args[0]
	})
}

// conflict waits until the leader has found that another cluster owns its folder.
func conflict(ts *testscript.TestScript, neg bool, args []string) {
	awaitArchive(ts, "there is a conflict", func(s event.ArchiveStatus) bool { return s.Problem == event.CodeArchiveConflict })
}
