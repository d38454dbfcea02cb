//go:build e2e

package crash

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

// TestTryAnUpgrade upgrades all nodes with --hold-level, goes back, upgrades again and agrees, during writes and a tail.
func TestTryAnUpgrade(t *testing.T) {
	t.Parallel()
	old := release.LastBinary(t)
	g := prepareGroup(t, t.TempDir(), 3)
	for _, n := range g.Nodes {
		n.Binary = old
	}
	g.Start()
	g.Settle("n1", "n2", "n3")
	cl, level, usual := g.Client, clusterOf(g).Level, g.Flags

	appendOne(t, cl, "during", 0, `{"type":"RUN_STARTED"}`)
	ctx, stop := context.WithCancel(t.Context())
	var acked, seen []string
	var users sync.WaitGroup
	t.Cleanup(users.Wait)
	defer stop()
	users.Go(func() { acked = writeUntil(ctx, t, cl, "during") })
	users.Go(func() { seen = tail(t.Context(), t, cl, "during") })

	restart := func(nodes []*localnode.Node, binary string, flags ...string) {
		t.Helper()
		for _, n := range nodes {
			n.Stop()
			n.Binary, g.Flags = binary, slices.Concat(usual, flags)
			g.Restart(n)
		}
		for range 2 { // the leader has had time to raise the level, and a node with another state hash has stopped
			compared := clusterOf(g).ComparedIndex
			await.Until(t, "the nodes have compared their states", func() bool { return clusterOf(g).ComparedIndex > compared })
		}
		if got := clusterOf(g).Level; got != level {
			t.Fatalf("the level has risen from %d to %d", level, got)
		}
	}
	restart(g.Nodes, "", "--hold-level")
	g.fill("tried", 10)
	g.Run("bench", "tail", "--server", g.Servers(), "--events", "1") // an operator compares the speed before the level rises
	restart(g.Nodes, old)
	restart(g.Nodes, "", "--hold-level")
	restart(g.Nodes[:2], "")
	if said := g.Run("cluster", "status", "--server", g.Servers()); !strings.Contains(said, "n3 holds") || strings.Contains(said, "n1 holds") {
		t.Errorf("the status is:\n%s", said)
	}
	upgrade(g, g.Nodes[2])
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	stop()
	users.Wait()

	if !slices.Equal(seen, acked) {
		t.Errorf("the tail saw %d events, acknowledged were %d", len(seen), len(acked))
	}
	for _, n := range g.Nodes {
		g.holds(n, "tried", 10)
		g.holds(n, "during", len(acked))
	}
}

func TestNewClusterIsNotHeldBack(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1, "--hold-level")
	g.Start()
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
}
