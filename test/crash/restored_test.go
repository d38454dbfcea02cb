//go:build e2e

package crash

import (
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
)

// TestRestoreUnderTheSameIDs restores a backup to a new cluster whose nodes have the ids of the old ones. One
// node starts later than the others, and still joins them.
func TestRestoreUnderTheSameIDs(t *testing.T) {
	t.Parallel()
	old := newGroup(t, 3)
	old.fill("r", 50)
	old.Settle("n1", "n2", "n3")
	backup := filepath.Join(old.Dir, "backup")
	old.Run("backup", "-o", backup, "--server", old.Servers())

	g := prepareGroup(t, t.TempDir(), 0)
	for _, n := range old.Nodes {
		n.Kill()
		g.Nodes = append(g.Nodes, localnode.New(t, g.Dir, n.ID))
	}
	for _, n := range g.Nodes {
		g.Run("restore", backup, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", g.Members())
	}
	g.Restart(g.Nodes[:2]...)
	g.Connect()
	g.fill("new", 5)
	g.Restart(g.Nodes[2])
	g.holds(g.Nodes[2], "r", 50)
	g.holds(g.Nodes[2], "new", 5)
}
