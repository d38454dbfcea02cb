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

// TestUpgradeFromTheLastRelease replaces the real binary of the last release node by node, during writes and a tail. No event
// is lost, and the versions agree on the state hash.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	t.Parallel()
	g, old := prepareGroup(t, t.TempDir(), 3), release.LastBinary(t)
	for _, n := range g.Nodes {
		n.Binary = old
	}
	g.Start()
	g.Settle("n1", "n2", "n3")
	g.fill("before", 10)

	cl := g.Client
	appendOne(t, cl, "during", 0, `{"type":"RUN_STARTED"}`)
	ctx, stop := context.WithCancel(t.Context())
	var acked, seen []string
	var users sync.WaitGroup
	t.Cleanup(users.Wait)
	defer stop()
	users.Go(func() { acked = writeUntil(ctx, t, cl, "during") })
	users.Go(func() { seen = tail(t.Context(), t, cl, "during") })
	streamed := func(n *localnode.Node) event.RunID { return event.RunID("streamed-" + n.ID) }
	for _, n := range g.Nodes {
		appendOne(t, cl, streamed(n), 0, `{"type":"RUN_STARTED"}`)
		g.holds(n, streamed(n), 1) // the old version stores it when it stops, so the run gets two segments
		upgrade(g, n)
		appendOne(t, cl, streamed(n), 1, `{"type":"RUN_FINISHED"}`)
		await.Until(t, "the new version has merged a run during the writes", func() bool {
			return !strings.Contains(responds(t, n, 200, "GET", "/metrics", ""), "runlog_merged_runs_total 0\n")
		})
		compared := clusterOf(g).ComparedIndex // a node with another state hash stops
		await.Until(t, "the nodes have compared their states", func() bool { return clusterOf(g).ComparedIndex > compared })
	}
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	tailOf := func() int { return len(readAll(t, g.Nodes[0].URL(), "during")) }
	raised := tailOf()
	await.Until(t, "a large event is written at the new level", func() bool { return tailOf() > raised+largeEvery })
	stop()
	users.Wait()

	if !slices.Equal(seen, acked) {
		t.Errorf("the tail saw %d events, acknowledged were %d", len(seen), len(acked))
	}
	for _, n := range g.Nodes {
		g.holds(n, "before", 10)
		g.holds(n, streamed(n), 2)
		g.holds(n, "during", len(acked))
	}
}
