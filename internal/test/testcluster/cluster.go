package testcluster

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/archive"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server"
)

// Node is one member: its Raft node, its state and its archive.
type Node struct {
	*raftlog.Node
	State   *fsm.Machine
	Archive *archive.Archive

	server *server.Node
	pipes  *listener
}

// Cluster is three nodes n1, n2, n3. Its methods may be called from any goroutine.
type Cluster struct {
	Fabric *fabric.Fabric

	t      testing.TB
	dir    string
	adjust func(*raftlog.Config)
	api    func(*gateway.Config)
	server func(i int, cfg *server.Config)

	mu    sync.Mutex
	nodes [3]*Node // nil while stopped
}

// Start opens three nodes on fresh directories. adjust, if not nil, changes each node's
// configuration before it opens. The caller closes the cluster.
func Start(t testing.TB, adjust func(*raftlog.Config)) *Cluster {
	t.Helper()
	return StartAPI(t, adjust, nil)
}

// StartAPI is like Start. api, if not nil, changes the configuration of each node's HTTP API.
func StartAPI(t testing.TB, adjust func(*raftlog.Config), api func(*gateway.Config)) *Cluster {
	t.Helper()
	return start(&Cluster{t: t, adjust: adjust, api: api})
}

// StartServers is like Start. adjust changes the whole configuration of node i each time before it opens, for example to give
// it an archive.
func StartServers(t testing.TB, adjust func(i int, cfg *server.Config)) *Cluster {
	t.Helper()
	return start(&Cluster{t: t, server: adjust})
}

func start(c *Cluster) *Cluster {
	c.t.Helper()
	c.Fabric, c.dir = fabric.New(), c.t.TempDir()
	for i := range c.nodes {
		c.Open(i)
	}
	return c
}

func id(i int) string               { return fmt.Sprintf("n%d", i+1) }
func addr(i int) raft.ServerAddress { return raft.ServerAddress(id(i)) }

// Open opens node i on its existing data.
func (c *Cluster) Open(i int) {
	c.t.Helper()
	pipes := &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
	cfg := server.Config{
		ID: id(i), Dir: c.Dir(i), HTTPAddr: id(i) + ".http", RaftAddr: id(i),
		Security: server.Security{Insecure: true}, Network: c.Fabric.Join(addr(i)), Listener: pipes, AdjustAPI: c.api,
		AdjustLog: func(cfg *raftlog.Config) {
			cfg.Fatal = func(err error) { c.t.Errorf("%s: fatal: %v", id(i), err) }
			if c.adjust != nil {
				c.adjust(cfg)
			}
		},
	}
	for k := range c.nodes {
		cfg.Bootstrap = append(cfg.Bootstrap, server.Member{ID: id(k), Raft: id(k), HTTP: id(k) + ".http"})
	}
	if c.server != nil {
		c.server(i, &cfg)
	}
	n, err := server.Open(context.Background(), cfg)
	if err != nil {
		c.t.Fatalf("open %s: %v", id(i), err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i] = &Node{Node: n.Log(), State: n.State(), Archive: n.Archive(), server: n, pipes: pipes}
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

// Isolate cuts node i off from the others; Heal undoes it.
func (c *Cluster) Isolate(i int) { c.Fabric.Isolate(addr(i)) }

// Heal restores node i's links.
func (c *Cluster) Heal(i int) { c.Fabric.Heal(addr(i)) }

// Settle waits until each running node has applied everything that was committed before.
func (c *Cluster) Settle(ctx context.Context) error {
	for i := range c.nodes {
		if n := c.Node(i); n != nil {
			if err := n.ReadIndex(ctx); err != nil {
				return fmt.Errorf("%s: %w", id(i), err)
			}
		}
	}
	return nil
}

// Close stops all nodes. In a bubble it then waits for a minute, because some goroutines of the Raft library
// end only after the timeouts of their messages.
func (c *Cluster) Close() {
	for i := range c.nodes {
		c.Stop(i)
	}
	time.Sleep(time.Minute)
}
