//go:build e2e

package crash

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/diskfault"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/raftlog/damage"
)

// TestFalseAlarm marks the states of all nodes as damaged at once. Their logs do not go back to the first
// entry, and no node can serve a snapshot for a repair. A node keeps using its state if it is valid, but not if it is
// damaged or differs from the majority's.
func TestFalseAlarm(t *testing.T) {
	t.Parallel()
	old := newGroup(t, 1)
	old.fill("r", 500)
	backup := filepath.Join(old.Dir, "backup")
	old.Run("backup", "-o", backup, "--server", old.Servers())

	// condemned creates a cluster whose logs begin after the state of a backup, stops it, and marks its states
	// as damaged.
	condemned := func(t *testing.T, why ...error) *group {
		g := prepareGroup(t, t.TempDir(), 0)
		for i := range why {
			g.Nodes = append(g.Nodes, localnode.New(t, g.Dir, fmt.Sprintf("m%d", i+1)))
		}
		for _, n := range g.Nodes {
			g.Run("restore", backup, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", g.Members())
		}
		g.Restart(g.Nodes...)
		g.Connect()
		for i, n := range g.Nodes {
			n.Stop()
			if part, err := damage.Condemn(n.Dir, why[i]); part != damage.State || err != nil {
				t.Fatalf("condemned the %s, %v", part, err)
			}
		}
		return g
	}
	for name, why := range map[string][]error{
		"a lone node": {stored.ErrDamaged},
		"all nodes":   {stored.ErrDamaged, stored.ErrDamaged, stored.ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := condemned(t, why...)
			g.Restart(g.Nodes...)
			g.fill("new", 5)
			for _, n := range g.Nodes {
				g.holds(n, "r", 500)
				g.holds(n, "new", 5)
			}
		})
	}
	t.Run("not a false alarm", func(t *testing.T) {
		t.Parallel()
		g := condemned(t, stored.ErrDamaged, damage.ErrDiverged, stored.ErrDamaged)
		damaged, diverged := g.Nodes[0], g.Nodes[1] // the third node stays down
		flipTables(t, damaged)
		for _, n := range []*localnode.Node{damaged, diverged} {
			n.Serve("--bootstrap", g.Members())
		}
		for _, n := range []*localnode.Node{damaged, diverged} {
			await.Until(t, "the node goes on waiting", func() bool { return strings.Contains(n.Log(), " in=8s ") })
			if d, err := damage.Noted(n.Dir); d == nil || err != nil || n.Ready() {
				t.Errorf("%s uses its state: %+v, %v\n%s", n.ID, d, err, n.Log())
			}
			if status, body := get(n, "/metrics"); status != 200 || !strings.Contains(body, "\nrunlog_repairing 1\n") { // an alarm uses this metric
				t.Errorf("%s does not say that it is out: %d %s", n.ID, status, body)
			}
		}
		if !strings.Contains(damaged.Log(), "stays marked as damaged") {
			t.Errorf("the damaged state was not read:\n%s", damaged.Log())
		}
	})
}

// flipTables damages every table in the state of a stopped node.
func flipTables(t *testing.T, n *localnode.Node) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(n.Dir, "state", "db-*", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("%d tables, %v", len(tables), err)
	}
	for _, path := range tables {
		size, err := diskfault.Written(path)
		if err == nil {
			err = diskfault.Flip(path, size/3, 4)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
