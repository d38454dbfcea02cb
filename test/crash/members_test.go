//go:build e2e

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// TestMembers adds nodes to a cluster of one until it has three, replaces and moves members, and removes them
// again.
func TestMembers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	g.fill("r1", 100)
	g.refused("last voter", "cluster", "remove", "n1", "--server", g.Servers())
	for _, id := range []string{"n2", "n3"} {
		n := localnode.New(t, g.Dir, id)
		n.Serve("--join", g.Servers())
		g.Nodes = append(g.Nodes, n)
		n.WaitReady()
	}
	g.Connect()
	g.Settle("n1", "n2", "n3")
	g.holds(g.Nodes[2], "r1", 100)

	// Every node knows the addresses of all.
	for _, n := range g.Nodes {
		status := g.Run("cluster", "status", "--server", n.URL())
		for _, m := range g.Nodes {
			if !strings.Contains(status, m.HTTP) || !strings.Contains(status, m.Raft) {
				t.Errorf("%s does not tell of %s:\n%s", n.ID, m.ID, status)
			}
		}
	}

	// While n3 is down, n2 is needed for a majority.
	n2, n3 := g.Nodes[1], g.Nodes[2]
	n3.Kill()
	g.refused("fewer than a majority", "cluster", "remove", "n2", "--server", g.Nodes[0].URL())

	// n3 has lost its disk. It cannot come back with its old id, neither with the old command line nor with
	// --join.
	n3.Wipe()
	n3.Serve("--bootstrap", g.Members())
	if code := n3.Exited(); code != 1 || !strings.Contains(n3.Log(), "another data directory") {
		t.Errorf("a wiped node: exit code %d\n%s", code, n3.Log())
	}
	n3.Wipe()
	n3.Serve("--join", g.Nodes[0].URL())
	if code := n3.Exited(); code != 1 || !strings.Contains(n3.Log(), "another data directory") {
		t.Errorf("a wiped node that joins: exit code %d\n%s", code, n3.Log())
	}
	g.Run("cluster", "remove", "n3", "--server", g.Servers())
	n3.Wipe()
	n3.Serve("--join", g.Nodes[0].URL())
	n3.WaitReady()
	g.Settle("n1", "n2", "n3")
	g.fill("r2", 50)
	g.holds(n3, "r2", 50)

	// A node gets new addresses.
	n2.Stop()
	n2.Move()
	n2.Serve("--join", g.Nodes[0].URL()+","+n3.URL())
	n2.WaitReady()
	g.Connect()
	g.Settle("n1", "n2", "n3")
	if status := g.Run("cluster", "status", "--server", n3.URL()); !strings.Contains(status, n2.HTTP) || !strings.Contains(status, n2.Raft) {
		t.Errorf("n3 does not know where n2 moved:\n%s", status)
	}

	// A node that belongs to another cluster is rejected.
	other := newGroup(t, 1)
	other.Nodes[0].Stop()
	other.Nodes[0].Serve("--join", g.Nodes[0].URL())
	if code := other.Nodes[0].Exited(); code != 1 || !strings.Contains(other.Nodes[0].Log(), "is of cluster") {
		t.Errorf("a node of another cluster: exit code %d\n%s", code, other.Nodes[0].Log())
	}

	// The leader is removed. It first transfers the leadership.
	c, err := g.Client.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	g.Run("cluster", "remove", c.Leader, "--server", g.Servers())
	g.Nodes = slices.DeleteFunc(g.Nodes, func(n *localnode.Node) bool {
		if n.ID == c.Leader {
			n.Stop()
		}
		return n.ID == c.Leader
	})
	g.Connect()
	g.Settle(g.Nodes[0].ID, g.Nodes[1].ID)
	g.refused("not a member", "cluster", "remove", c.Leader, "--server", g.Servers())
	g.fill("r3", 10)
	for _, n := range g.Nodes {
		g.holds(n, "r1", 100)
		g.holds(n, "r3", 10)
	}
}

// TestLostMajority destroys two of three disks, recovers the remaining node, and adds nodes again.
func TestLostMajority(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	g.fill("r1", 300)
	g.Settle("n1", "n2", "n3")
	survivor, lost := g.Nodes[0], g.Nodes[1:]
	g.holds(survivor, "r1", 300)
	for _, n := range g.Nodes {
		n.Kill()
	}
	for _, n := range lost {
		n.Wipe()
	}
	before := g.Run("verify", survivor.Dir)
	g.Run("cluster", "recover", "--id", "n1", "--data", survivor.Dir, "--raft", survivor.Raft, "--yes")
	survivor.Serve("--bootstrap", g.Members())
	survivor.WaitReady()
	for _, n := range lost {
		n.Serve("--join", survivor.URL())
	}
	for _, n := range lost {
		n.WaitReady()
	}
	g.Settle("n1", "n2", "n3")
	g.fill("r2", 20)
	for _, n := range g.Nodes {
		g.holds(n, "r1", 300)
		g.holds(n, "r2", 20)
	}
	for _, n := range g.Nodes {
		n.Stop()
		if after := g.Run("verify", n.Dir); !strings.Contains(after, "2 runs, 320 events") {
			t.Errorf("%s after:\n%s\nn1 before:\n%s", n.ID, after, before)
		}
	}
}

// TestBackup makes a backup during writes and restores it to a new cluster of three nodes. Damaged backups are
// rejected.
func TestBackup(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	for i := range 20 {
		g.fill(event.RunID(fmt.Sprintf("r%d", i)), 50)
	}
	file := filepath.Join(g.Dir, "all.backup")
	described := g.Run("backup", "-o", file, "--server", g.Servers())
	verified := g.Run("verify", file)
	_, hash, _ := strings.Cut(described, "state hash ")
	hash, _, _ = strings.Cut(hash, ",")
	if len(hash) != 16 || !strings.Contains(verified, "20 runs, 1000 events") || strings.Count(verified, hash) != 2 {
		t.Errorf("backup says\n%s\nverify says\n%s", described, verified)
	}

	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	bad, dir := filepath.Join(g.Dir, "bad.backup"), filepath.Join(g.Dir, "refused")
	for _, at := range []int{4, 40, len(whole) / 2, len(whole) - 20, len(whole) - 1} {
		flipped := slices.Clone(whole)
		flipped[at] ^= 0x10
		for _, b := range [][]byte{flipped, whole[:at]} {
			if err := os.WriteFile(bad, b, 0o600); err != nil {
				t.Fatal(err)
			}
			g.refused("damaged", "verify", bad)
			g.refused("damaged", "restore", bad, "--keep-keys", "--resume", "--id", "n1", "--data", dir, "--bootstrap", "n1=127.0.0.1:1@127.0.0.1:2")
			if _, err := os.Stat(dir); !os.IsNotExist(err) {
				t.Fatalf("a damaged backup (%d of %d) left something behind: %v", at, len(whole), err)
			}
		}
	}

	r := prepareGroup(t, t.TempDir(), 0)
	for i := range 3 {
		r.Nodes = append(r.Nodes, localnode.New(t, r.Dir, fmt.Sprintf("m%d", i+1)))
	}
	for _, n := range r.Nodes {
		out := r.Run("restore", file, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", r.Members())
		if !strings.Contains(out, hash) {
			t.Errorf("restored: %s; the backup's hash is %s", out, hash)
		}
		r.refused("an empty directory", "restore", file, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", r.Members())
		if out := r.Run("verify", n.Dir); !strings.Contains(out, hash) {
			t.Errorf("verified: %s; the backup's hash is %s", out, hash)
		}
	}
	for _, n := range r.Nodes {
		n.Serve("--bootstrap", r.Members())
	}
	for _, n := range r.Nodes {
		n.WaitReady()
	}
	r.Connect()
	r.Settle("m1", "m2", "m3")
	old, err := g.Client.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if c, err := r.Client.Cluster(t.Context()); err != nil || c.ClusterID == old.ClusterID {
		t.Errorf("the new cluster is %q, the old one %q: %v", c.ClusterID, old.ClusterID, err)
	}
	r.fill("new", 5)
	for _, n := range r.Nodes {
		r.holds(n, "r7", 50)
		r.holds(n, "new", 5)
	}
}

// TestOutdatedJoin: a node of another cluster at an address of --join stops no node that has or had other members.
func TestOutdatedJoin(t *testing.T) {
	t.Parallel()
	g, foreign := newGroup(t, 2), newGroup(t, 1)
	n1 := g.Nodes[0]
	for _, run := range []event.RunID{"member", "recovered"} {
		n1.Stop()
		if run == "recovered" {
			g.Nodes[1].Kill()
			g.Run("cluster", "recover", "--id", n1.ID, "--data", n1.Dir, "--raft", n1.Raft, "--yes")
		}
		n1.LogFile += ".next"
		n1.Serve("--join", foreign.Servers(), "--log-level", "warn")
		await.Until(t, "the node warns", func() bool { return strings.Contains(n1.Log(), "cannot join yet") })
		n1.WaitReady()
		g.fill(run, 2)
	}
}
