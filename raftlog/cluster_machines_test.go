package raftlog

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/tier"
)

// machines starts nodes with any addresses and lists, in virtual time.
type machines struct {
	t      *testing.T
	fabric *fabric.Fabric
	dir    string
	disks  map[string]*fakeDisk
	fatal  chan error
}

func withMachines(t *testing.T, test func(*testing.T, *machines)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &machines{t, fabric.New(), t.TempDir(), map[string]*fakeDisk{}, make(chan error, 3)}
		t.Cleanup(m.fabric.Drain)
		test(t, m)
	})
}

// open opens a node. Nodes are written as "id", or as "id=address".
func (m *machines) open(node string, list ...string) (*Node, error) {
	parse := func(text string) Member {
		parts := strings.Split(text, "=")
		return Member{ID: parts[0], Raft: parts[len(parts)-1]}
	}
	self := parse(node)
	if m.disks[self.ID] == nil {
		m.disks[self.ID] = &fakeDisk{}
	}
	cfg := Config{
		NodeID: self.ID, Dir: filepath.Join(m.dir, self.ID), State: openFake(m.disks[self.ID]), LogFileBytes: tier.LogFileBytes,
		Network: m.fabric.Join(raft.ServerAddress(self.Raft)), Fatal: func(err error) { m.fatal <- err },
	}
	for _, entry := range list {
		cfg.Bootstrap = append(cfg.Bootstrap, parse(entry))
	}
	n, err := Open(cfg)
	if err == nil {
		m.t.Cleanup(func() { m.must(n.Close()) })
	}
	return n, err
}

func (m *machines) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machines) start(node string, list ...string) *Node {
	m.t.Helper()
	n, err := m.open(node, list...)
	m.must(err)
	return n
}

// single starts a node as a cluster of its own, and writes to it.
func (m *machines) single(node string) *Node {
	m.t.Helper()
	n := m.start(node, node)
	m.must(m.write(n))
	await.Pass(time.Second)
	return n
}

func (m *machines) write(n *Node) error {
	_, err := n.Propose(m.t.Context(), appendOf("r", `{}`))
	return err
}
