package raftlog

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/tier"
)

// testNode is a node that can be restarted on its data.
type testNode struct {
	*Node
	id    string
	disk  *fakeDisk
	fake  *fakeState
	fatal chan error // contains the argument of Fatal
}

// cluster is three nodes in virtual time, with a fake state. The tests of this package look into the nodes, so they cannot
// use testcluster, which imports this package.
type cluster struct {
	t      testing.TB
	fabric *fabric.Fabric
	dir    string
	nodes  [3]*testNode
	// adjust changes a node's config before it opens.
	adjust func(id string, c *Config)
	logs   *syncBuffer
}

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) holds(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Contains(s.b.Bytes(), []byte(text))
}

func newCluster(t testing.TB, adjust func(id string, c *Config)) *cluster {
	c := &cluster{t: t, fabric: fabric.New(), dir: t.TempDir(), adjust: adjust, logs: &syncBuffer{}}
	for i := range c.nodes {
		c.nodes[i] = &testNode{id: fmt.Sprintf("n%d", i+1), disk: &fakeDisk{}, fatal: make(chan error, 1)}
		c.start(i)
	}
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("RAFTLOG_TEST_LOG") != "" {
			t.Log(c.logs.b.String())
		}
	})
	return c
}

// start opens node i with the data on its disk.
func (c *cluster) start(i int) {
	c.t.Helper()
	if err := c.open(i); err != nil {
		c.t.Fatalf("open %s: %v", c.nodes[i].id, err)
	}
}

// open is like start, but returns the error.
func (c *cluster) open(i int) (err error) {
	n := c.nodes[i]
	n.fake = openFake(n.disk)
	cfg := Config{
		NodeID: n.id, Dir: filepath.Join(c.dir, n.id), HTTPAddr: n.id + ".http", State: n.fake,
		Network: c.fabric.Join(raft.ServerAddress(n.id)), Fatal: func(err error) { n.fatal <- err },
		Logger: slog.New(slog.NewTextHandler(c.logs, nil)), LogFileBytes: tier.LogFileBytes,
	}
	for _, m := range []string{"n1", "n2", "n3"} {
		cfg.Bootstrap = append(cfg.Bootstrap, Member{ID: m, Raft: m, HTTP: m + ".http"})
	}
	if c.adjust != nil {
		c.adjust(n.id, &cfg)
	}
	n.Node, err = Open(cfg)
	return err
}

// stop closes node i. State that was not flushed is lost.
func (c *cluster) stop(i int) {
	c.t.Helper()
	if c.nodes[i].Node == nil {
		return
	}
	if err := c.nodes[i].Close(); err != nil {
		c.t.Errorf("close %s: %v", c.nodes[i].id, err)
	}
	c.nodes[i].Node = nil
}

// kill stops a node, but the others lose the connection first, as when its process dies.
func (c *cluster) kill(i int) {
	c.t.Helper()
	addr := raft.ServerAddress(c.nodes[i].id)
	c.fabric.Isolate(addr)
	c.stop(i)
	c.fabric.Heal(addr)
}

func (c *cluster) close() {
	for i := range c.nodes {
		c.stop(i)
	}
	c.fabric.Drain()
}

// leader waits for a node whose leader term has begun and returns it.
func (c *cluster) leader() (leader int) {
	c.t.Helper()
	await.Within(c.t, 10*time.Second, "a node leads", func() bool {
		leader = slices.IndexFunc(c.nodes[:], func(n *testNode) bool {
			return n.Node != nil && n.leadership.leaderTerm.Load() != nil && !c.fabric.Isolated(raft.ServerAddress(n.id))
		})
		return leader >= 0
	})
	return leader
}

// follower returns a running node that is not the leader.
func (c *cluster) follower() int {
	l := c.leader()
	for i, n := range c.nodes {
		if i != l && n.Node != nil {
			return i
		}
	}
	c.t.Fatal("no follower")
	return -1
}

// settle waits until all running nodes have applied what the leader has, and get its log.
func (c *cluster) settle() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	index := c.nodes[c.leader()].fake.Applied()
	for _, n := range c.nodes {
		if n.Node != nil {
			if err := n.WaitApplied(ctx, index); err != nil {
				c.t.Fatalf("%s at %d of %d: %v", n.id, n.fake.Applied(), index, err)
			}
			await.Within(c.t, time.Minute, n.id+" gets the leader's log", func() bool { return n.raft.CommitIndex() > 0 })
		}
	}
}

func appendOf(run event.RunID, raws ...string) *command.Append {
	a := &command.Append{Run: run}
	for _, r := range raws {
		a.Events = append(a.Events, event.Event{Raw: []byte(r)})
	}
	return a
}
