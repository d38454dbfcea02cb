//go:build e2e

package crash

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/datadir"
)

// TestDivergedNodeRepairsItself gives a node an older state of its own to which the next entry was applied
// incorrectly. Every checksum is valid. The node finds that the other nodes have another state, stops, and gets
// their state at the next start.
func TestDivergedNodeRepairsItself(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	odd := g.Nodes[2]
	g.fill("before", 10)
	odd.Stop()
	state, old := filepath.Join(odd.Dir, "state"), filepath.Join(g.Dir, "old")
	if err := os.CopyFS(old, os.DirFS(state)); err != nil {
		t.Fatal(err)
	}
	odd.Serve("--bootstrap", g.Members())
	odd.WaitReady()
	g.fill("after", 10)
	g.holds(odd, "after", 10)
	odd.Stop()

	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(old, state); err != nil {
		t.Fatal(err)
	}
	applyWrongly(t, state, datadir.ReadTermHistory(odd.Dir))

	s := Supervise(t, odd, "--bootstrap", g.Members())
	await.Until(t, "the state is replaced", func() bool { return strings.Contains(string(s.logSince(t, 0)), "repairing this node") })
	odd.WaitReady()
	await.Until(t, "all nodes hold the same", func() bool {
		c, err := g.Client.Cluster(t.Context())
		return err == nil && len(c.Nodes) == 3 && c.Nodes[0].StateHash != "" &&
			c.Nodes[0].StateHash == c.Nodes[1].StateHash && c.Nodes[1].StateHash == c.Nodes[2].StateHash
	})
	g.holds(odd, "before", 10)
	g.holds(odd, "after", 10)
	if log := string(s.logSince(t, 0)); !strings.Contains(log, "differs from the majority's") {
		t.Errorf("the node does not say why:\n%s", log)
	}
}

// applyWrongly applies an entry that is not in the log to the state of a stopped node. The entry has the term of the real one,
// because another term would be a sign of another log, and not of a faulty state.
func applyWrongly(t *testing.T, dir string, terms datadir.TermHistory) {
	t.Helper()
	m, err := fsm.Open(fsm.Config{Dir: dir, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	wrong := command.AppendEntry(nil, command.Entry{Commands: []command.Command{command.ReleaseLock{Name: "nobody's"}}})
	entry := &raft.Log{Index: m.Applied() + 1, Term: 1, Type: raft.LogCommand, Data: wrong}
	for _, start := range terms {
		if start.After.Index < entry.Index {
			entry.Term = start.Term
		}
	}
	m.Apply(entry)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}
