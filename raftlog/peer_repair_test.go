package raftlog

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/repair"
)

// mend repairs node i, which is stopped.
func (c *cluster) mend(ctx context.Context, i int) error {
	n := c.nodes[i]
	network := c.fabric.Join(raft.ServerAddress(n.id))
	network.Close() // the node does not listen during the repair
	dir := filepath.Join(c.dir, n.id)
	lenders := newLenders(dir, 0, network.DialPeer)
	defer lenders.Close()
	cfg := repair.Config{
		Dir: dir, NodeID: n.id, Lenders: lenders,
		DropState: func() error { n.disk.image = nil; return nil },
	}
	for _, m := range []string{"n1", "n2", "n3"} {
		cfg.Bootstrap = append(cfg.Bootstrap, datadir.Member{ID: m, Raft: m})
	}
	return repair.Run(ctx, cfg)
}

func (c *cluster) markDamaged(t *testing.T, i int, err error) {
	t.Helper()
	if part, err := damage.Condemn(filepath.Join(c.dir, c.nodes[i].id), err); part == damage.None || err != nil {
		t.Fatalf("condemned %q, %v", part, err)
	}
}

// compacting makes snapshots frequent, so that no log has all entries from the first one.
func compacting(_ string, c *Config) { c.SnapshotBytes, c.TrailingBytes = 80<<10, 1 }

// A state that is marked as damaged is replaced with another node's. Log and vote stay.
func TestRepairState(t *testing.T) {
	t.Parallel()
	inBubble(t, compacting, func(t *testing.T, c *cluster) {
		c.proposeBig(t, 0, 0, 200)
		c.settle()
		f := c.follower()
		last := c.nodes[f].Status().LastIndex
		c.kill(f)
		c.nodes[f].disk.image = nil
		c.markDamaged(t, f, stored.ErrDamaged)
		if err := c.mend(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		c.start(f)
		if got := c.nodes[f].Status().LastIndex; got < last {
			t.Errorf("the log ends at %d, it ended at %d", got, last)
		}
		c.proposeBig(t, c.leader(), 200, 210)
		c.settle()
		c.holdsBig(t, 210)
		if d, err := damage.Noted(filepath.Join(c.dir, c.nodes[f].id)); d != nil || err != nil {
			t.Errorf("still condemned: %+v, %v", d, err)
		}
		if r := repair.ReadHistory(filepath.Join(c.dir, c.nodes[f].id)).Repairs; r[damage.State] != 1 || r[damage.Log] != 0 {
			t.Errorf("repairs: %v", r)
		}
	})
}

// If the log has all entries from the first one, the repair needs no other node.
func TestRepairStateFromTheLog(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		c.proposeBig(t, 0, 0, 50)
		c.settle()
		for i := range c.nodes {
			c.kill(i)
		}
		for i := range c.nodes {
			c.nodes[i].disk.image = nil
			c.markDamaged(t, i, stored.ErrDamaged)
			if err := c.mend(t.Context(), i); err != nil {
				t.Fatal(err)
			}
		}
		for i := range c.nodes {
			c.start(i)
		}
		c.proposeBig(t, c.leader(), 50, 60)
		c.settle()
		c.holdsBig(t, 60)
	})
}

// Another node is also down, so there is no majority. The state is still replaced, and the node returns with it. The
// log is not replaced, because entries that this node has acknowledged may exist only on the node that is down.
func TestRepairWithoutAQuorum(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, compacting, func(t *testing.T, c *cluster) {
		c.proposeBig(t, 0, 0, 200)
		c.settle()
		time.Sleep(time.Second) // the nodes store the list of members
		c.kill(0)
		c.kill(1)
		c.markDamaged(t, 0, damage.ErrLog)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := c.mend(ctx, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("repaired a log without a leader: %v", err)
		}
		c.nodes[1].disk.image = nil
		c.markDamaged(t, 1, stored.ErrDamaged)
		if err := c.mend(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		c.start(1)
		c.leader()
		if err := c.mend(t.Context(), 0); err != nil { // now there is one
			t.Fatal(err)
		}
		c.start(0)
		c.proposeBig(t, c.leader(), 200, 210)
		c.settle()
		c.holdsBig(t, 210)
	})
}

// A node that lost its log returns with everything that it had acknowledged.
func TestRepairLog(t *testing.T) {
	t.Parallel()
	bothStores(t, func(t *testing.T, store string) {
		inBubble(t, func(id string, c *Config) { c.LogStore = store }, func(t *testing.T, c *cluster) {
			c.proposeBig(t, 0, 0, 50)
			c.settle()
			time.Sleep(time.Second)
			f := c.follower()
			acknowledged := c.nodes[f].Status().LastIndex
			vote, err := c.nodes[f].stores.Votes.Term()
			if err != nil {
				t.Fatal(err)
			}
			c.kill(f)
			dir := filepath.Join(c.dir, c.nodes[f].id)
			if err := logstore.RemoveLog(filepath.Join(dir, "raft")); err != nil {
				t.Fatal(err)
			}
			c.proposeBig(t, c.leader(), 50, 55)
			c.markDamaged(t, f, damage.ErrLog)
			if store == logstore.Bolt {
				cfg := repair.Config{Dir: dir, NodeID: c.nodes[f].id, DropState: func() error { return nil }}
				if err := repair.Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), `keeps its log in "bolt"`) {
					t.Fatalf("with another log store: %v", err)
				}
				return
			}
			if err := c.mend(t.Context(), f); err != nil {
				t.Fatal(err)
			}
			c.start(f)
			if got, err := c.nodes[f].stores.Votes.Term(); got < vote || err != nil {
				t.Errorf("term %d after %d, %v", got, vote, err)
			}
			if got := c.nodes[f].Status().LastIndex; got < acknowledged {
				t.Errorf("the log ends at %d, acknowledged was %d", got, acknowledged)
			}
			c.proposeBig(t, c.leader(), 55, 60)
			c.settle()
			c.holdsBig(t, 60)
			c.logs.mu.Lock()
			defer c.logs.mu.Unlock()
			if strings.Contains(c.logs.b.String(), "failed to get previous log") {
				t.Error("the leader went back behind the snapshot") // see transport.Matching
			}
		})
	})
}

// No other node knows this node's vote.
func TestLostVoteIsNotRepaired(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		c.proposeBig(t, 0, 0, 5)
		c.settle()
		f := c.follower()
		c.kill(f)
		n := c.nodes[f]
		for _, path := range (durable.Twins{Path: filepath.Join(c.dir, n.id, "raft", "vote")}).Files() {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Open(Config{
			NodeID: n.id, Dir: c.dir + "/" + n.id, State: openFake(n.disk), Network: c.fabric.Join(raft.ServerAddress(n.id)), Fatal: func(error) {},
		})
		if !errors.Is(err, damage.ErrVote) || !strings.Contains(err.Error(), "runlog cluster remove") {
			t.Errorf("opened: %v", err)
		}
		if part, err := damage.Condemn(c.dir+"/"+n.id, err); part != damage.None || err != nil {
			t.Errorf("condemned the %s, %v", part, err)
		}
		c.markDamaged(t, f, damage.ErrLog)
		if err := c.mend(t.Context(), f); !errors.Is(err, damage.ErrVote) {
			t.Errorf("repaired: %v", err)
		}
	})
}
