//go:build e2e

package crash

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
)

// pki has the certificates and keys of a group.
type pki struct {
	dir    string
	access *client.Access
	https  *http.Client
}

// newPKI creates folders for the nodes, or adds nodes to those of an earlier call.
func newPKI(t *testing.T, dir string, nodes ...*localnode.Node) *pki {
	t.Helper()
	p := &pki{dir: filepath.Join(dir, "pki")}
	args := []string{"secure", "pki", "--out", p.dir}
	for _, n := range nodes {
		args = append(args, "--node", n.ID+"="+n.HTTP)
	}
	if out, err := localnode.Command(t, args...); err != nil {
		t.Fatal(err, out)
	}
	var err error
	if p.access, err = client.ReadAccess(filepath.Join(p.dir, "operator.json")); err != nil {
		t.Fatal(err)
	}
	trust, err := client.TrustCA(p.access.CA)
	if err != nil {
		t.Fatal(err)
	}
	p.https = &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	t.Cleanup(p.https.CloseIdleConnections)
	return p
}

// flags returns the flags of a secure node.
func (p *pki) flags(n *localnode.Node) []string {
	return []string{"--secure", filepath.Join(p.dir, n.ID)}
}

// TestRollingTransition makes a cluster secure and open again, with a restart of one node after the other in each step. Clients
// write all the time, and the client reports no failure.
func TestRollingTransition(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	p := newPKI(t, g.Dir, g.Nodes...)
	open := client.Config{Servers: g.URLs(), RetryFor: time.Minute}
	secured := client.Config{Access: p.access, RetryFor: time.Minute}
	written := map[event.RunID]int{}
	for _, step := range []struct {
		name   event.RunID
		writer client.Config
		secure bool
		more   []string
	}{
		{"becomes-secure", open, true, []string{"--transition"}},
		{"is-secure", secured, true, nil},
		{"goes-back", secured, true, []string{"--transition"}},
		{"is-open", open, false, nil},
	} {
		cl, err := client.New(step.writer)
		if err != nil {
			t.Fatal(err)
		}
		appendOne(t, cl, step.name, 0, `{"type":"RUN_STARTED"}`)
		ctx, stop := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		writing.Go(func() { written[step.name] = len(writeUntil(ctx, t, cl, step.name)) })
		for _, n := range g.Nodes {
			flags := append([]string{"--bootstrap", g.Members()}, step.more...)
			n.Stop()
			n.HTTPS = nil
			if step.secure {
				flags = append(flags, p.flags(n)...)
				n.HTTPS = p.https
			}
			n.Serve(flags...)
			n.WaitReady()
		}
		stop()
		writing.Wait()
		if step.name != "is-open" { // a client of the other kind reads what this one has written
			other := open
			if step.secure && step.more == nil {
				other = secured
			}
			if cl, err = client.New(other); err != nil {
				t.Fatal(err)
			}
			if seen := tail(t.Context(), t, cl, step.name); len(seen) != written[step.name] {
				t.Errorf("%s: %d events, want %d", step.name, len(seen), written[step.name])
			}
		}
	}
	for run, n := range written {
		for _, node := range g.Nodes {
			g.holds(node, run, n)
		}
	}
}

// The reader of the benchmark connects to a follower by itself, and needs the CA and the key there.
func TestBenchTailOfASecureCluster(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 2)
	p := newPKI(t, g.Dir, g.Nodes...)
	for _, n := range g.Nodes {
		n.HTTPS = p.https
		n.Serve(append(p.flags(n), "--bootstrap", g.Members())...)
	}
	for _, n := range g.Nodes {
		n.WaitReady()
	}
	if said := g.Run("bench", "tail", "--access", filepath.Join(p.dir, "operator.json"), "--events", "1"); !strings.Contains(said, "n=1 ") {
		t.Errorf("the result is: %s", said)
	}
}

// TestJoinWithCertificate adds a node to a secure cluster. Its certificate is enough.
func TestJoinWithCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g := prepareGroup(t, dir, 2)
	first, second := g.Nodes[0], g.Nodes[1]
	p := newPKI(t, dir, first)
	first.HTTPS, second.HTTPS = p.https, p.https
	first.Serve(append(p.flags(first), "--bootstrap", first.Member())...)
	first.WaitReady()
	newPKI(t, dir, second)
	second.Serve(append(p.flags(second), "--join", first.URL())...)
	second.WaitReady()
	var err error
	if g.Client, err = client.New(client.Config{Access: p.access, RetryFor: time.Minute}); err != nil {
		t.Fatal(err)
	}
	g.Settle()
}
