package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/pipes"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server"
	"github.com/runlog/runlog/server/archive"
)

// Node is one member: its Raft node, its state and its archive.
type Node struct {
	*raftlog.Node
	State   *fsm.Machine
	Archive *archive.Archive

	server *server.Node
	port   *pipes.Listener
}

// Cluster is the nodes 0, 1 and 2, with the ids n1, n2 and n3, or only the first of them. Its methods may be called from any goroutine.
type Cluster struct {
	Fabric *fabric.Fabric // the links between the nodes
	HTTP   *http.Client   // reaches [Cluster.URLs]. Each request has its own connection, so a restart breaks no later request

	t       testing.TB
	dir     string
	options []Option

	mu    sync.Mutex
	nodes []*Node // nil while stopped
}

// Run runs a test with a new cluster in a bubble, in parallel with other tests.
func Run(t *testing.T, test func(*testing.T, *Cluster), options ...Option) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, Start(t, options...)) })
}

// Start opens three nodes on new directories. It returns when they have a leader and accept all commands. They stop when
// the test ends.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	return start(t, 3, options)
}

// StartOne is like [Start] for a cluster of one node, which needs much less CPU.
func StartOne(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	return start(t, 1, options)
}

func start(t testing.TB, nodes int, options []Option) *Cluster {
	t.Helper()
	c := &Cluster{Fabric: fabric.New(), t: t, dir: t.TempDir(), options: options, nodes: make([]*Node, nodes)}
	c.HTTP = &http.Client{Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true, DisableCompression: true}}
	t.Cleanup(c.close)
	for i := range c.nodes {
		c.Open(i)
	}
	c.awaitLevel()
	return c
}

func id(i int) string               { return fmt.Sprintf("n%d", i+1) }
func addr(i int) raft.ServerAddress { return raft.ServerAddress(id(i)) }

// Open opens node i on its existing data.
func (c *Cluster) Open(i int) {
	c.t.Helper()
	port := pipes.Listen(id(i) + ".http")
	cfg := Config{
		ID: id(i), Dir: c.Dir(i), HTTPAddr: id(i) + ".http", RaftAddr: id(i),
		Security: server.Security{Insecure: true}, Network: c.Fabric.Join(addr(i)), Listener: port,
		AdjustLog: func(cfg *raftlog.Config) {
			cfg.LogFileBytes = tier.LogFileBytes
			cfg.Fatal = func(err error) { c.t.Errorf("%s: fatal: %v", id(i), err) }
		},
	}
	for k := range c.nodes {
		cfg.Bootstrap = append(cfg.Bootstrap, server.Member{ID: id(k), Raft: id(k), HTTP: id(k) + ".http"})
	}
	for _, option := range c.options {
		if option != nil {
			option(i, &cfg)
		}
	}
	n, err := server.Open(context.Background(), cfg.Config, cfg.Hooks)
	if err != nil {
		c.t.Fatalf("open %s: %v", id(i), err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i] = &Node{Node: n.Log(), State: n.State(), Archive: n.Archive(), server: n, port: port}
}

// Dir returns the data directory of node i.
func (c *Cluster) Dir(i int) string { return filepath.Join(c.dir, id(i)) }

// Node returns node i, or nil while it is stopped.
func (c *Cluster) Node(i int) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i]
}

// Stop closes node i. It first cuts the node's links, as when its process dies.
func (c *Cluster) Stop(i int) {
	c.t.Helper()
	c.mu.Lock()
	n := c.nodes[i]
	c.nodes[i] = nil
	c.mu.Unlock()
	if n == nil {
		return
	}
	c.Fabric.Isolate(addr(i))
	n.server.Disconnect()
	if err := n.server.Close(); err != nil {
		c.t.Errorf("close %s: %v", id(i), err)
	}
	select {
	case err := <-n.server.Failed():
		c.t.Errorf("%s: fatal: %v", id(i), err)
	default:
	}
	c.Fabric.Heal(addr(i))
}

// Restart stops node i and opens it again.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	c.Stop(i)
	c.Open(i)
}

// Isolate cuts node i off from the others; Heal undoes it.
func (c *Cluster) Isolate(i int) { c.Fabric.Isolate(addr(i)) }

// Heal restores node i's links.
func (c *Cluster) Heal(i int) { c.Fabric.Heal(addr(i)) }

// close stops all nodes.
func (c *Cluster) close() {
	for i := range c.nodes {
		c.Stop(i)
	}
	c.Fabric.Drain()
}
