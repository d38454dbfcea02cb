package testcluster

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog"
)

// connected returns node i, or nil while it is stopped or isolated.
func (c *Cluster) connected(i int) *Node {
	if len(c.nodes) > 1 && c.Fabric.Isolated(addr(i)) {
		return nil
	}
	return c.Node(i)
}

// Leader waits until a node that is not isolated leads, and returns it.
func (c *Cluster) Leader() (leader int) {
	c.t.Helper()
	await.Until(c.t, "a node leads", func() bool {
		var term uint64 // a replaced leader may not know it yet
		for i := range c.nodes {
			if n := c.connected(i); n != nil {
				if s := n.Status(); s.Role == raftlog.RoleLeader && s.Term > term {
					leader, term = i, s.Term
				}
			}
		}
		return term > 0
	})
	return leader
}

// Follower waits for a leader, and returns another node that runs and is not isolated.
func (c *Cluster) Follower() int {
	c.t.Helper()
	leader := c.Leader()
	if i := (leader + 1) % 3; c.connected(i) != nil {
		return i
	}
	return (leader + 2) % 3
}

// Settle waits until each node that runs and is not isolated has applied every write that was acknowledged before.
// Call it between a write and a read from another node.
func (c *Cluster) Settle() {
	c.t.Helper()
	await.NoError(c.t, "all nodes have applied the log", func() error {
		for i := range c.nodes {
			if n := c.connected(i); n != nil {
				if err := n.ReadIndex(context.Background()); err != nil {
					return fmt.Errorf("%s: %w", id(i), err)
				}
			}
		}
		return nil
	})
}

// awaitLevel waits until the cluster accepts all commands that its nodes support.
func (c *Cluster) awaitLevel() {
	c.t.Helper()
	level := event.LevelCurrent
	for i := range c.nodes {
		level = min(level, c.Node(i).Status().Level)
	}
	c.Settle()
	await.Value(c.t, fmt.Sprint("the cluster has level ", level), func() event.Level {
		return c.Node(0).State.Roster().Level
	}, func(got event.Level) bool { return got >= level })
	c.Settle()
}
