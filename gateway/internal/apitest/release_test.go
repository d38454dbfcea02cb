package apitest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/runlog/runlog/fsm/stored"
)

// The backup of the first release has runs, threads, interrupts, leases, streams, forks, locks and retention. This
// version restores it and gives the same responses.
func TestFirstReleaseResponses(t *testing.T) {
	t.Parallel()
	f, err := os.Open(filepath.Join("..", "..", "..", "fsm", "stored", "testdata", "first-release.backup"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, export, err := stored.OpenBackup(f)
	if err != nil {
		t.Fatal(err)
	}
	h := start(t)
	n := h.node
	if err := n.Restore(io.NopCloser(export)); err != nil {
		t.Fatal(err)
	}
	if index, hash := n.StateHash(); index != info.Index || fmt.Sprintf("%016x", hash) != info.StateHash {
		t.Errorf("state hash %016x at %d, the backup has %s at %d", hash, index, info.StateHash, info.Index)
	}
	if r := n.Retention(); r.MaxRuns == nil || *r.MaxRuns != 1000 || r.MaxAgeMs == nil || *r.MaxAgeMs != 3153600000000 {
		t.Errorf("retention %+v", r)
	}
	responses, err := txtar.ParseFile(filepath.Join("testdata", "first-release.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range responses.Files {
		status, path, _ := strings.Cut(want.Name, " ")
		if strings.HasSuffix(path, "/state") {
			path += "?scope=run" // the default of the first release
		}
		r := h.get(path)
		got := strings.TrimSuffix(string(r.body), "\n")
		// Thread cursors now begin with a mark that the first release does not know.
		got = strings.Replace(got, `"cursor":"c`, `"cursor":"`, 1)
		got = strings.NewReplacer(`,"wait":{"for":"host"}`, "", `"queued":[],`, "").Replace(got) // fields that it does not know
		got = regexp.MustCompile(`,"pendingInterrupts":\d+|,"(outcome|verdict)":"[a-z]+"`).ReplaceAllString(got, "")
		if strings.HasPrefix(path, "/v1/changes") {
			got = regexp.MustCompile(`,"next":\d+`).ReplaceAllString(got, "")
		}
		if fmt.Sprint(r.status) != status || got != strings.TrimSuffix(string(want.Data), "\n") {
			t.Errorf("%s: got %d %s\nwant %s %s", path, r.status, got, status, want.Data)
		}
	}
	if len(responses.Files) == 0 {
		t.Error("there are no answers to compare with")
	}
}
