package main

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// awaitArchive waits until the status of the archive at N1 fulfils a condition.
func awaitArchive(ts *testscript.TestScript, failure string, holds func(event.ArchiveStatus) bool) {
	cl, err := client.New(client.Config{Servers: []string{ts.Getenv("N1")}})
	ts.Check(err)
	poll(ts, failure, func() bool {
		s, err := cl.Archive(context.Background())
		return err == nil && holds(s)
	})
}

// archived waits until the archive has a number of runs and a complete backup, and no run waits.
func archived(ts *testscript.TestScript, neg bool, args []string) {
	awaitArchive(ts, "the runs are not archived", func(s event.ArchiveStatus) bool {
		backedUp := s.BaseAt != nil && s.BackupLagMs == 0 && s.Problem == ""
		return backedUp && s.WaitingRuns == 0 && strconv.FormatInt(s.ArchivedRuns, 10) == args[0]
	})
}

// conflict waits until the leader has found that another cluster owns its folder.
func conflict(ts *testscript.TestScript, neg bool, args []string) {
	awaitArchive(ts, "there is no conflict", func(s event.ArchiveStatus) bool { return s.Problem == event.CodeArchiveConflict })
}

func TestPrintArchiveWithProblems(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := printArchive(&out, &event.ArchiveStatus{
		ArchiveSetting: event.ArchiveSetting{Enabled: true}, URL: "s3://b/p", BackedUpIndex: 7, BackupLagMs: 1500,
		BaseAt: new(event.Time(0)), OldestErasureAt: new(event.Time(60_000)), ArchivedRuns: 5, Packs: 3, Bytes: 900,
		DamagedPacks: 1, InheritedPacks: 2, Problem: event.CodeArchiveDamaged, ProblemDetail: "packs/1-1 is missing", Warnings: []string{"versions"},
	})
	want := `archive     on, s3://b/p
keep local  0s
backup      up to entry 7, 1.5s behind, base of 1970-01-01T00:00:00Z
runs        5 archived, 0 waiting
packs       3, 900 bytes
damaged     1 pack
inherited   2 packs in the folder of an earlier cluster: do not delete it yet
erasure     pending for deletions since 1970-01-01T00:01:00Z
problem     archive_damaged: packs/1-1 is missing
warning     versions
`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}
}
