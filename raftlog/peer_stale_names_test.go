package raftlog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/peer"
)

func (c *cluster) address(i int) raft.ServerAddress { return raft.ServerAddress(c.nodes[i].id) }

// unreachableFor returns the members that the metric of a node calls unreachable.
func unreachableFor(t *testing.T, n *Node) string {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.memberProbe)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var members []string
	for _, m := range families[0].GetMetric() {
		if m.GetGauge().GetValue() == 1 {
			members = append(members, m.GetLabel()[0].GetValue())
		}
	}
	return strings.Join(members, " ")
}

// hashedState has the same hash at each entry.
type hashedState struct{ State }

func (hashedState) StateHashAt(uint64) (uint64, bool) { return 1, true }

func TestNoNodeRespondsForAnother(t *testing.T) {
	t.Parallel()
	hashed := func(_ string, c *Config) { c.State = hashedState{c.State} }
	inBubble(t, hashed, func(t *testing.T, c *cluster) {
		c.settle()
		c.fabric.Point("n3", "n2")
		c.kill(2)
		await.Pass(3 * memberProbeEvery)
		n1 := c.nodes[0].Node
		if hashes := n1.hashCheck.latest.Load().hashes; len(hashes) != 2 {
			t.Errorf("two nodes run, and these hashes count: %v", hashes)
		}
		if got := unreachableFor(t, n1); got != "n3" {
			t.Errorf("unreachable: %q", got)
		}
		c.start(2)
		c.fabric.Point("n3", "n3")
		await.Until(t, "n1 reaches n3", func() bool { return unreachableFor(t, n1) == "" })
	})
}

func TestHashCountsOnlyForItsNode(t *testing.T) {
	for sender, counts := range map[string]bool{"n2": true, "n3": false} {
		if got := (&StateHashReply{Known: true, NodeID: sender}).countsFor("n2"); got != counts {
			t.Errorf("a reply of %q counts for n2: %v", sender, got)
		}
	}
}

func TestConnectionIsOlderThanTheMember(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		n1 := m.single("n1")
		m.start("n2")
		m.start("n9")
		responder := func(client *peer.Client) string {
			var status Status
			m.must(client.Ask(t.Context(), "n2", "Status", &Empty{}, &status))
			return status.NodeID
		}
		m.fabric.Point("n2", "n9")
		before := responder(n1.requests) + responder(n1.proposals)
		m.fabric.Point("n2", "n2")
		m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2"}))
		if after := responder(n1.requests) + responder(n1.proposals); before != "n9n9" || after != "n2n2" {
			t.Errorf("first %s answer, and then %s", before, after)
		}
	})
}

// A node that joins must be able to tell a stale name from a refusal, through the leader and through a follower.
func TestStaleNameIsNoFinalRefusal(t *testing.T) {
	for _, stale := range [][2]raft.ServerAddress{{"n3", "nowhere"}, {"n3", "n2"}, {"n3", "n1"}, {"n1", "nowhere"}, {"n1", "n2"}} {
		t.Run(fmt.Sprint(stale), func(t *testing.T) {
			withMachines(t, func(t *testing.T, m *machines) {
				n1, n2 := m.single("n1"), m.start("n2")
				m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2"}))
				await.Pass(5 * time.Second)
				m.start("n3")
				m.fabric.Point(stale[0], stale[1])
				for _, n := range []*Node{n1, n2} {
					if err := n.AddNode(t.Context(), NodeSpec{ID: "n3", Raft: "n3"}); !errors.As(err, new(unreachableError)) {
						t.Errorf("through %s: %v", n.id, err)
					}
				}
				m.fabric.Point(stale[0], stale[0])
				m.must(n2.AddNode(t.Context(), NodeSpec{ID: "n3", Raft: "n3"}))
			})
		})
	}
}

// Only the leader can help with a damaged log, and at first its name leads to a follower.
func TestRepairOutlastsAStaleName(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		c.proposeBig(t, 0, 0, 10)
		c.settle()
		leader := c.leader()
		damaged, name := (leader+1)%3, c.address(leader)
		c.kill(damaged)
		c.markDamaged(t, damaged, damage.ErrLog)
		c.fabric.Point(name, c.address((leader+2)%3))
		time.AfterFunc(10*time.Second, func() { c.fabric.Point(name, name) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := c.mend(ctx, damaged); err != nil {
			t.Fatal(err)
		}
	})
}
