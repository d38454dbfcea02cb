//go:build e2e

package crash

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/diskfault"
	"github.com/runlog/runlog/internal/test/localnode"
)

// A new node has room for a snapshot's file, but not for the state that it would restore from it.
func TestSnapshotWaitsForSpace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disk := disks(t, dir, diskfault.NewFillable, 330, "small")["small"]
	g := prepareGroup(t, dir, 1)
	g.Start()
	for i := range 220 { // the log keeps only the newest 64 MiB
		file := make([]byte, 700_000)
		rand.Read(file)
		g.must("POST", fmt.Sprintf("/v1/runs/r%d/events", i),
			fmt.Sprintf(`[{"type":"RUN_STARTED"},{"type":"CUSTOM","name":"file","value":%q}]`, base64.StdEncoding.EncodeToString(file)))
	}

	small := localnode.New(t, dir, "small")
	small.Serve(append([]string{"--join", g.Servers(), "--no-voter"}, marks...)...)
	awaitReadyz(t, small, "MiB of free disk space")
	g.refused("MiB of free disk space", "doctor", "--server", small.URL())

	disk.Grow(300 << 20)
	small.WaitReady()
	g.holds(small, "r19", 2)
	if log := small.Log(); strings.Contains(log, "suspended") {
		t.Errorf("the disk has become full:\n%s", log)
	}
}
