//go:build e2e

package crash

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
)

// group is a cluster with the writes and checks that the tests of this package share.
type group struct {
	*localnode.Cluster
	t *testing.T
}

// newGroup starts a cluster of n nodes.
func newGroup(t *testing.T, n int) *group {
	g := prepareGroup(t, t.TempDir(), n)
	g.Start()
	return g
}

// prepareGroup prepares a cluster of n nodes below dir, and does not start it.
func prepareGroup(t *testing.T, dir string, n int, flags ...string) *group {
	return &group{localnode.NewCluster(t, dir, n, flags...), t}
}

// refused is like Run, but the command must fail.
func (g *group) refused(want string, args ...string) {
	g.t.Helper()
	if out, err := localnode.Command(g.t, args...); err == nil || !strings.Contains(out, want) {
		g.t.Errorf("runlog %s: %v: %s; want a refusal with %q", strings.Join(args, " "), err, out, want)
	}
}

// fill writes a run of n events.
func (g *group) fill(run event.RunID, n int) {
	g.t.Helper()
	raws := []event.Event{{Raw: []byte(`{"type":"RUN_STARTED"}`)}}
	for i := range n - 1 {
		raws = append(raws, event.Event{Raw: fmt.Appendf(nil, `{"type":"CUSTOM","name":"n","value":%d}`, i)})
	}
	if _, err := g.Client.Append(g.t.Context(), event.Batch{Run: run, Events: raws, Producer: &event.Producer{ID: "filler"}}); err != nil {
		g.t.Fatal(err)
	}
}

// holds checks that a node has the complete run.
func (g *group) holds(n *localnode.Node, run event.RunID, want int) {
	g.t.Helper()
	if got := readAll(g.t, n.URL(), run); len(got) != want {
		g.t.Errorf("%s holds %d events of %s, not %d", n.ID, len(got), run, want)
	}
}

// upgrade starts a node again with the current version.
func upgrade(g *group, n *localnode.Node) {
	g.t.Helper()
	if n.Running() {
		n.Stop()
	}
	n.Binary = ""
	g.Restart(n)
}

func clusterOf(g *group) client.Cluster {
	g.t.Helper()
	c, err := g.Client.Cluster(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	return c
}
