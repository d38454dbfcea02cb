package raftlog

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/tier"
)

// A change of the membership that is based on an older configuration is rejected. This applies to configurations in
// the log, and to one that a restarted node has from its snapshot.
func TestChangeOfAnOlderConfiguration(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, func(_ string, c *Config) { c.SnapshotBytes, c.TrailingBytes = 80<<10, 1 }, func(t *testing.T, c *cluster) {
		for round := range 3 {
			n := c.nodes[c.leader()]
			_, old, err := n.membership.currentConfiguration()
			if err != nil || old == 0 {
				t.Fatalf("round %d: configuration %d, %v", round, old, err)
			}
			id := raft.ServerID(fmt.Sprint("x", round))
			if err := n.raft.AddNonvoter(id, raft.ServerAddress(id), old, 0).Error(); err != nil {
				t.Fatalf("round %d: the first change: %v", round, err)
			}
			if err := n.raft.RemoveServer("n1", old, 0).Error(); err == nil {
				t.Errorf("round %d: a change was taken that another one had overtaken", round)
			}
			if conf, index, err := n.membership.currentConfiguration(); err != nil || index <= old || len(conf.Servers) != 4+round {
				t.Errorf("round %d: %d members since %d, %v", round, len(conf.Servers), index, err)
			}
			c.proposeBig(t, 0, 300*round, 300*(round+1))
			c.settle()
			for i := range c.nodes {
				c.kill(i)
			}
			for i := range c.nodes {
				c.start(i)
			}
		}
	})
}
