//go:build e2e

package crash

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
)

// TestStopWhileTheArchiveHangs replaces the owner object by a named pipe. Opening it blocks, as on a network file system whose
// server is gone. The node must stop in order: as the owner, and after a start at which the archive hangs.
func TestStopWhileTheArchiveHangs(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	flags := []string{"--archive", bucket, "--archive-pack-every", "100ms"}
	g := prepareGroup(t, t.TempDir(), 1, flags...)
	g.Start()
	n := g.Nodes[0]
	responds(t, n, 200, "PUT", "/v1/cluster/archive", `{"enabled":true}`)
	owners := await.Value(t, "there is one owner object", func() []string {
		files, _ := filepath.Glob(filepath.Join(bucket, "*", "owner")) // the pattern is valid
		return files
	}, func(files []string) bool { return len(files) == 1 })
	pipe := filepath.Join(bucket, ".pipe")
	if err := errors.Join(syscall.Mkfifo(pipe, 0o600), os.Rename(pipe, owners[0])); err != nil {
		t.Fatal(err)
	}
	responds(t, n, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},{"type":"RUN_FINISHED"}]`)
	await.Until(t, "the node reports the archive", func() bool {
		_, status := send(t, n, "GET", "/v1/cluster/archive", "")
		return strings.Contains(status, "did not respond")
	})
	n.Stop()

	n.Serve(append(flags, "--bootstrap", g.Members())...)
	n.WaitReady()
	n.Stop()
}
