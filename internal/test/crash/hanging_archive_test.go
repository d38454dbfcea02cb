package crash

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestStopWhileTheArchiveHangs replaces the owner object by a named pipe. Opening it blocks, as on a network file system whose
// server is gone. The node must stop in order: as the owner, and after a start at which the archive hangs.
func TestStopWhileTheArchiveHangs(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	flags := []string{"--archive", bucket, "--archive-pack-every", "100ms"}
	g := newGroupIn(t, t.TempDir(), 1, flags...)
	n := g.nodes[0]
	answers(n, 200, "PUT", "/v1/cluster/archive", `{"enabled":true}`)
	owners, err := filepath.Glob(filepath.Join(bucket, "*", "owner"))
	if err != nil || len(owners) != 1 {
		t.Fatalf("the owner objects are %v: %v", owners, err)
	}
	pipe := filepath.Join(bucket, ".pipe")
	if err := errors.Join(syscall.Mkfifo(pipe, 0o600), os.Rename(pipe, owners[0])); err != nil {
		t.Fatal(err)
	}
	answers(n, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},{"type":"RUN_FINISHED"}]`)
	n.Eventually("the node reports the archive", func() bool {
		_, status := send(n, "GET", "/v1/cluster/archive", "")
		return strings.Contains(status, "did not answer")
	})
	n.Stop()

	n.Serve(append(flags, "--bootstrap", g.bootstrap())...)
	n.WaitReady()
	n.Stop()
}
