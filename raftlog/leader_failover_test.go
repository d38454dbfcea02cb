package raftlog

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/transport"
)

// die closes a node's connections and its port, as the system does when the process ends. The node says nothing before.
func (n *testNode) die() { _ = n.network.Close() }

// The followers elect a leader long before a timeout, in one election. The follower with the longer log wins.
func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, behind := range []raft.ServerID{"", "n2", "n3"} {
		var messages filter
		inBubble(t, messages.adjust, func(t *testing.T, c *cluster) {
			time.Sleep(5 * time.Second)
			c.transferLeadership(t, 0)
			time.Sleep(time.Second)
			messages.set(func(from, to raft.ServerID, m message) bool {
				return from != "n1" || to != behind || m != entriesMessage
			})
			if err := c.nodes[0].write(`"acknowledged"`); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
			term, died := c.nodes[0].raft.CurrentTerm(), time.Now()
			c.nodes[0].die()
			time.Sleep(time.Millisecond)
			next := c.nodes[1]
			if behind == "n2" {
				next = c.nodes[2]
			}
			err := next.write(`"next"`)
			if took := time.Since(died); err != nil || took > next.cfg.HeartbeatTimeout/5 {
				t.Errorf("with %q behind, the next write came after %v: %v", behind, took, err)
			}
			if got := next.fake.raws("r"); !next.leaderTransfer.leads() || next.raft.CurrentTerm() != term+1 || len(got) != 2 {
				t.Errorf("with %q behind, %s is %s in term %d after %d, and has %s", behind, next.id, next.raft.State(), next.raft.CurrentTerm(), term, got)
			}
		})
	}
}

// rejecting is a network on which a firewall refuses all connections to n1 while it is on.
type rejecting struct {
	Network
	on *atomic.Bool
}

func (r rejecting) DialPeer(ctx context.Context, addr raft.ServerAddress) (net.Conn, error) {
	if addr == "n1" && r.on.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return r.Network.DialPeer(ctx, addr)
}

// Connections break again and again, and one follower is refused by the leader's port. The leader stays.
func TestLivingLeaderIsNotReplaced(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var firewall atomic.Bool
	inBubble(t, func(id string, c *Config) {
		if id == "n2" {
			c.Network = rejecting{c.Network, &firewall}
		}
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		c.transferLeadership(t, 0)
		firewall.Store(true)
		term := c.nodes[0].raft.CurrentTerm()
		for i := range 20 {
			time.Sleep(time.Second)
			if i%2 == 0 {
				c.fabric.Isolate("n1")
			} else {
				c.fabric.Cut("n1", "n2")
				time.Sleep(2 * time.Second)
			}
			c.fabric.Heal("n1")
		}
		for _, n := range c.nodes {
			if now := n.raft.CurrentTerm(); now != term {
				t.Errorf("%s went from term %d to %d", n.id, term, now)
			}
		}
	})
}

// A single write is applied on the followers when it is acknowledged, without a timer. So is the last one of many.
func TestFollowersLearnOfACommitAtOnce(t *testing.T) {
	t.Parallel()
	inBubble(t, func(_ string, c *Config) { c.CommitTimeout = 3 * time.Second }, func(t *testing.T, c *cluster) {
		time.Sleep(10 * time.Second)
		written := 0
		// The scheduler can let a follower fall behind by a whole round. If that is more than one message, the follower can get
		// the last entry only from the timer, because transport.Filling adds no uncommitted entry.
		oneMessage := c.nodes[0].cfg.raftConfig().MaxAppendEntries
		for _, count := range []int{1, 1, oneMessage, 1} {
			c.proposeBig(t, c.follower(), written, written+count)
			written += count
			time.Sleep(3 * time.Millisecond)
			c.holdsBig(t, written)
		}
	})
}

// A follower that fell behind under load catches up quickly when the load has ended, although the timer is slow.
func TestLaggingFollowerCatchesUpWhenIdle(t *testing.T) {
	t.Parallel()
	withFaultyLogs(t, func(t *testing.T, c *cluster, logs [3]*faultyLog) {
		time.Sleep(5 * time.Second)
		logs[1].hanging.Store(true)
		c.proposeBig(t, c.leader(), 0, 200)
		close(logs[1].hang)
		time.Sleep(5 * c.nodes[0].cfg.CommitTimeout)
		c.holdsBig(t, 200)
	})
}

// countingTransport counts the messages without entries that a leader sends into its pipelines.
type countingTransport struct {
	transport.Full
	empty *atomic.Int64
}

func (c countingTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := c.Full.AppendEntriesPipeline(id, to)
	return countingPipeline{p, c.empty}, err
}

type countingPipeline struct {
	raft.AppendPipeline
	empty *atomic.Int64
}

func (c countingPipeline) AppendEntries(a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if len(a.Entries) == 0 {
		c.empty.Add(1)
	}
	return c.AppendPipeline.AppendEntries(a, r)
}

// Busy writers cause no announcements, also if the leader waits long for the last of them.
func TestBusyWritersCauseNoAnnouncements(t *testing.T) {
	t.Parallel()
	var empty atomic.Int64
	inBubble(t, func(_ string, c *Config) {
		c.Network = filteredNetwork{c.Network, countingTransport{c.Network.Raft().(transport.Full), &empty}}
		c.WrapLogStore = func(raft.LogStore) raft.LogStore { return twiceSyncingLog{syncingLog{raft.NewInmemStore()}} }
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		leader := c.nodes[c.leader()]
		const writers, sharedRounds = 4, 2 * undelayedGroups
		before := empty.Load()
		var writing sync.WaitGroup
		for i := range writers {
			writing.Go(func() {
				for range sharedRounds {
					time.Sleep(time.Duration(i+1) * 3 * time.Millisecond / writers)
					if err := leader.write(`1`); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writing.Wait()
		if sent := empty.Load() - before; sent > sharedRounds/8 {
			t.Errorf("%d messages without entries in %d rounds", sent, sharedRounds)
		}
	})
}

// twiceSyncingLog needs twice the syncTime for a write.
type twiceSyncingLog struct{ syncingLog }

func (s twiceSyncingLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(syncTime)
	return s.syncingLog.StoreLogs(logs)
}
