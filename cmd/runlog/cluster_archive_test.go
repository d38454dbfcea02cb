package main

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestPrintArchiveWithProblems(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := printArchive(&out, &event.ArchiveStatus{
		Enabled: true, URL: "s3://b/p", BackedUpIndex: 7, BackupLagMs: 1500,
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
