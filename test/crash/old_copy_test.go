//go:build e2e

package crash

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/raftlog/datadir"
)

// lostPayment is a stopped cluster in which only intact has an acknowledged payment. restored has had it, but is back on an older
// copy of its directory. behind was down during the payment.
type lostPayment struct {
	*group
	intact, restored, behind *localnode.Node
}

func newLostPayment(t *testing.T) lostPayment {
	g := newGroup(t, 3)
	p := lostPayment{group: g, behind: g.Leader()}
	others := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *localnode.Node) bool { return n == p.behind })
	g.fill("first", 2)
	for _, n := range others {
		n.Stop()
		copyDir(t, n.Dir, n.Dir+".copy")
		g.Restart(n)
	}
	g.fill("second", 2)
	g.Settle()
	g.awaitRemembered(p.behind, others...)
	p.behind.Kill()

	g.fill("payment", 2)
	p.intact = g.Leader()
	p.restored = others[1-slices.Index(others, p.intact)]
	p.intact.Kill()
	p.restored.Kill()
	p.restored.Wipe()
	copyDir(t, p.restored.Dir+".copy", p.restored.Dir)
	return p
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// awaitRemembered waits until a node has stored that some members have all present entries.
func (g *group) awaitRemembered(by *localnode.Node, members ...*localnode.Node) {
	g.t.Helper()
	var applied uint64
	for _, n := range clusterOf(g).Nodes {
		applied = max(applied, n.AppliedIndex)
	}
	for _, m := range members {
		id, err := datadir.Read(m.Dir)
		if err != nil {
			g.t.Fatal(err)
		}
		await.Until(g.t, by.ID+" remembers "+m.ID, func() bool { return datadir.ReadProgress(by.Dir)[id.DirID].Index >= applied })
	}
}

func awaitReadyz(t *testing.T, n *localnode.Node, texts ...string) {
	t.Helper()
	for _, text := range texts {
		await.Until(t, "/readyz of "+n.ID+" says "+text, func() bool {
			_, body := get(n, "/readyz")
			return strings.Contains(body, text)
		})
	}
}

func TestOldCopyElectsNoLeader(t *testing.T) {
	t.Parallel()
	p := newLostPayment(t)
	p.restored.Serve()
	p.behind.Serve()
	named := p.restored.ID + " has returned from an old copy"
	for _, n := range []*localnode.Node{p.restored, p.behind} {
		awaitReadyz(t, n, named, "cluster recover")
		await.Until(t, "the log of "+n.ID+" names the copy", func() bool { return strings.Contains(n.Log(), named) })
	}
	p.refused(named, "doctor", "--server", p.behind.URL())
	// A write waits for a leader through several elections.
	if status, body := send(t, p.behind, "POST", "/v1/runs/later/events", `{"type":"RUN_STARTED"}`); status != 503 {
		t.Fatalf("a write without the intact node gets %d %s", status, body)
	}

	p.Restart(p.intact)
	for _, n := range p.Nodes {
		n.WaitReady()
		p.holds(n, "payment", 2)
	}
	// The copy has caught up, and votes again.
	p.intact.Kill()
	p.fill("last", 2)
}

func TestOldCopiesWithoutAMajority(t *testing.T) {
	t.Parallel()
	p := newLostPayment(t)
	p.intact.Wipe()
	copyDir(t, p.intact.Dir+".copy", p.intact.Dir)
	for _, n := range p.Nodes {
		n.Serve()
	}
	awaitReadyz(t, p.behind, "No majority is left", "cluster recover")
	for _, n := range p.Nodes {
		n.Stop()
	}
	p.recoverAlone(p.behind)
	p.holds(p.behind, "second", 2)
}

func (g *group) recoverAlone(n *localnode.Node) {
	g.t.Helper()
	g.Run("cluster", "recover", "--id", n.ID, "--data", n.Dir, "--raft", n.Raft, "--yes")
	n.Serve()
	n.WaitReady()
}

// The copy is newer than all that its peer remembers. The two elect a leader, in the intact node's term or a later one.
func TestContradictedNodeKeepsItsData(t *testing.T) {
	t.Parallel()
	for name, moreElections := range map[string]int{"the same term": 0, "a later term": 4} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newLostPayment(t)
			for _, twin := range []string{"progress.1", "progress.2"} {
				if err := os.Remove(filepath.Join(p.behind.Dir, "raft", twin)); err != nil {
					t.Fatal(err)
				}
			}
			p.Restart(p.restored, p.behind)
			p.fill("later", 2)
			for range moreElections {
				await.NoError(t, "another leader", func() error { return p.Client.TransferLeadership(t.Context()) })
				p.fill("later", 2)
			}

			for range 2 { // a supervisor starts it again
				p.intact.Serve()
				if code := p.intact.Exited(); code == 0 {
					t.Fatalf("the contradicted node has ended with code 0:\n%s", p.intact.Log())
				}
			}
			if log := p.intact.Log(); strings.Count(log, "contradict entries") < 2 || strings.Contains(log, "repairing") {
				t.Fatalf("the node must name the cause at each start, and repair nothing:\n%s", log)
			}
			p.restored.Kill()
			p.behind.Kill()
			p.recoverAlone(p.intact)
			p.holds(p.intact, "payment", 2)
		})
	}
}
