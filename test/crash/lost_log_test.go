//go:build e2e

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// TestDeletedLog: a single node stops when its log is deleted, and its advice keeps each acknowledged write.
func TestDeletedLog(t *testing.T) {
	t.Parallel()
	for store, pattern := range map[string]string{"wal": "raft/wal/*.wal", "bolt": "raft/log.db"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			g := prepareGroup(t, t.TempDir(), 1, "--log-store", store)
			n := g.Nodes[0]
			recover := []string{"cluster", "recover", "--id", n.ID, "--data", n.Dir, "--yes"}
			g.Start()
			g.fill("r", 1)
			n.Stop()
			g.refused("the log is not damaged", append(recover, "--without-log")...)

			g.Start()
			files, _ := filepath.Glob(filepath.Join(n.Dir, pattern))
			for _, file := range files {
				if err := os.Remove(file); err != nil {
					t.Fatal(err)
				}
			}
			acknowledged := appendUntilStopped(g)
			if code := n.Exited(); code != 1 || !strings.Contains(n.Log(), "The state was saved") {
				t.Fatalf("exit code %d", code)
			}
			n.Serve(g.Flags...)
			if code := n.Exited(); code != 1 || !strings.Contains(n.Log(), "--without-log") {
				t.Fatalf("exit code %d at the next start", code)
			}
			g.refused("--without-log", recover...)
			g.Run(append(recover, "--without-log")...)
			g.Start()
			if got := len(readAll(t, n.URL(), "r")); got < max(acknowledged, 1) {
				t.Errorf("%d of %d acknowledged events are left", got, acknowledged)
			}
			g.fill("later", 2)
		})
	}
}

// appendUntilStopped appends to the run "r" until the only node has ended, and returns the acknowledged tail.
func appendUntilStopped(g *group) (tail int) {
	cl, err := client.New(client.Config{Servers: g.URLs(), RetryFor: time.Second})
	if err != nil {
		g.t.Fatal(err)
	}
	await.Until(g.t, "the node stops", func() bool {
		raw := fmt.Appendf(nil, `{"type":"CUSTOM","name":"n","value":%d}`, tail)
		if appended, err := cl.Append(g.t.Context(), event.Batch{Run: "r", Events: []event.Event{{Raw: raw}}}); err == nil {
			tail = int(appended.Tail)
		}
		return !g.Nodes[0].Running()
	})
	return tail
}

// TestDamagedVoteOfASingleNode: its advice keeps the log, which has writes that the state lacks.
func TestDamagedVoteOfASingleNode(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.Nodes[0]
	g.fill("r", 5)
	n.Kill()
	for _, name := range []string{"vote.1", "vote.2"} {
		if err := os.WriteFile(filepath.Join(n.Dir, "raft", name), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.Serve()
	if code := n.Exited(); code != 1 || !strings.Contains(n.Log(), "runlog cluster recover") || strings.Contains(n.Log(), "--without-log") {
		t.Fatalf("exit code %d", code)
	}
	g.Run("cluster", "recover", "--id", n.ID, "--data", n.Dir, "--yes")
	g.Start()
	g.holds(n, "r", 5)
}
