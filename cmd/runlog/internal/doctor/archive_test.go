package doctor

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/mocknode"
	"github.com/runlog/runlog/server/archive/bucket"
)

func TestArchive(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(0).Add(30 * time.Hour)
	hour := func(n time.Duration) *event.Time { return new(event.Time((n * time.Hour).Milliseconds())) }
	type status = event.ArchiveStatus
	for _, c := range []struct {
		change func(*status)
		level  Level
		text   string
	}{
		{func(s *status) { s.BackupLagMs, s.OldestErasureAt = 5000, hour(7) }, OK, "s3://b has 1 run, and the backup up to entry 9"},
		{func(s *status) { s.Enabled = false }, Warning, "is off"},
		{func(s *status) { s.BackupLagMs = 61_200 }, Warning, "1m1s behind"},
		{func(s *status) { s.BaseAt = nil }, Warning, "no base"},
		{func(s *status) { s.OldestErasureAt = hour(5) }, Problem, "deleted 25 hours ago"},
		{func(s *status) { s.DamagedPacks, s.Problem = 2, event.CodeArchiveDamaged }, Problem, "2 missing or changed packs"},
		{func(s *status) { s.Problem, s.ProblemDetail = event.CodeArchiveUnavailable, "access is denied" }, Problem, "archive_unavailable: access is denied"},
		{func(s *status) { s.Problem, s.BaseAt = event.CodeArchiveConflict, nil }, Problem, "archive_conflict"},
		{func(s *status) { s.Problem = "of_a_later_version" }, Problem, "of_a_later_version"},
	} {
		s := status{Enabled: true, URL: "s3://b", BaseAt: hour(29), ArchivedRuns: 1, BackedUpIndex: 9}
		c.change(&s)
		var r Report
		Archive(&r, &s, now)
		if expect(t, &r, c.level, c.text); len(r.Findings) != 1 {
			t.Errorf("more findings than %q: %+v", c.text, r.Findings)
		}
	}
	var r Report
	if Archive(&r, &status{}, now); len(r.Findings) > 0 {
		t.Errorf("a cluster without an archive has the findings %+v", r.Findings)
	}
	Archive(&r, &status{InheritedPacks: 3}, now)
	expect(t, &r, Warning, "still needs 3 packs")
}

func TestBucket(t *testing.T) {
	t.Parallel()
	var r Report
	store := faultybucket.New()
	store.SetWarnings("a rule deletes 100% of the objects")
	Bucket(t.Context(), &r, store)
	Archive(&r, &event.ArchiveStatus{Warnings: []string{"a rule deletes 100% of the objects", "versioning"}}, time.Now())
	expect(t, &r, OK, "can be listed")
	expect(t, &r, Warning, "100% of")
	expect(t, &r, Warning, "versioning")
	if n := store.Count(faultybucket.Put, "") + store.Count(faultybucket.Delete, ""); n > 0 {
		t.Errorf("the check made %d changes", n)
	}

	store.SetFault(faultybucket.Down)
	Bucket(t.Context(), &r, store)
	expect(t, &r, Problem, faultybucket.ErrInjected.Error())

	missing, err := bucket.Open(bucket.Config{URL: filepath.Join(t.TempDir(), "missing")})
	if err != nil {
		t.Fatal(err)
	}
	Bucket(t.Context(), &r, missing)
	expect(t, &r, Warning, "would create it")

	_, err = bucket.Open(bucket.Config{URL: "ftp://x"})
	NoBucket(&r, false, err)
	NoBucket(&r, true, err)
	expect(t, &r, Warning, "not checked")
	expect(t, &r, Problem, "cannot use ftp://")
}

func TestArchiveProblemOfOneNode(t *testing.T) {
	t.Parallel()
	var r Report
	for _, s := range []event.ArchiveStatus{
		{}, {Problem: event.CodeArchiveMismatch, ProblemDetail: "node n2"}, {Problem: event.CodeArchiveMismatch, ProblemDetail: "node n2"},
	} {
		node := httptest.NewServer(mocknode.WithLevel(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(s) }))
		checkNodeArchive(t.Context(), &r, client.Config{Servers: []string{node.URL}})
		node.Close()
	}
	if expect(t, &r, Problem, "archive_mismatch: node n2"); len(r.Findings) != 1 {
		t.Errorf("the findings are %+v", r.Findings)
	}
}

func TestArchiveInsideDataDirectory(t *testing.T) {
	t.Parallel()
	for url, warnings := range map[string]int{"n1": 1, "n1/archive": 1, "n1-archive": 0, "archive": 0, ".": 0} {
		store, err := bucket.Open(bucket.Config{URL: url})
		if err != nil {
			t.Fatal(err)
		}
		var r Report
		ArchiveLocation(&r, store, "./n1/")
		if ArchiveLocation(&r, faultybucket.New(), "."); r.Count(Warning) != warnings {
			t.Errorf("%s has the findings %+v", url, r.Findings)
		}
	}
}
