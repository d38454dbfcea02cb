package raftlog

import (
	"crypto/rand"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/test/tier"
)

// restoreTime is how long slowState needs to install a snapshot. Raft allows ten seconds for one of this size.
const restoreTime = 9 * time.Second

// slowState is a state that is large.
type slowState struct {
	State
	began *atomic.Bool // a restore has begun
}

func (s slowState) Restore(rc io.ReadCloser) error {
	s.began.Store(true)
	time.Sleep(restoreTime)
	return s.State.Restore(rc)
}

// shortLog makes a node keep as little log as it can.
func shortLog(c *Config) {
	c.SnapshotBytes, c.TrailingBytes = 20<<10, 1
	c.WrapLogStore = func(inner raft.LogStore) raft.LogStore { return compactedLog{inner} }
}

// catchingUp is a cluster under load, with a follower that has begun to install a snapshot.
type catchingUp struct {
	*cluster
	t        *testing.T
	leader   *testNode
	follower int
	written  int
	low      map[string]*atomic.Bool // the node's disk is low
}

func whileCatchingUp(t *testing.T, f func(*catchingUp)) {
	var restoring atomic.Bool
	low := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
	inBubble(t, func(id string, c *Config) {
		shortLog(c)
		c.State = slowState{c.State, &restoring}
		c.Disk = func() diskspace.Reading {
			if low[id].Load() {
				return diskspace.Reading{Level: diskspace.Low, Free: 1 << 40}
			}
			return diskspace.Reading{Free: 1 << 40}
		}
	}, func(t *testing.T, c *cluster) {
		u := &catchingUp{cluster: c, t: t, leader: c.nodes[c.leader()], follower: c.follower(), low: low}
		c.kill(u.follower)
		u.load(3 * lostAfter)
		u.wantShortLog("while the follower is down")
		c.start(u.follower)
		for !restoring.Load() {
			u.load(100 * time.Millisecond)
		}
		for range 2 * minTrailing {
			u.write()
		}
		u.load(time.Second)
		if kept := u.kept(); kept < 2*minTrailing {
			t.Fatalf("the leader keeps %d entries while the follower installs a snapshot", kept)
		}
		f(u)
	})
}

// load writes ten entries a second.
func (u *catchingUp) load(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		u.write()
	}
}

func (u *catchingUp) write() {
	u.proposeBig(u.t, slices.Index(u.nodes[:], u.leader), u.written, u.written+1)
	u.written++
}

// kept returns how many entries the leader's log has.
func (u *catchingUp) kept() uint64 {
	first, err := u.leader.guard.FirstIndex()
	if err != nil {
		u.t.Fatal(err)
	}
	return u.leader.raft.LastIndex() - first
}

func (u *catchingUp) wantShortLog(when string) {
	u.t.Helper()
	if kept := u.kept(); kept > minTrailing+30 {
		u.t.Errorf("the leader keeps %d entries %s", kept, when)
	}
}

func ready(n *Node) bool {
	return !slices.ContainsFunc(n.Ready(), func(c Check) bool { return !c.OK })
}

func TestOneSnapshotIsEnoughUnderLoad(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	whileCatchingUp(t, func(u *catchingUp) {
		follower := u.nodes[u.follower]
		for range 2 * restoreTime / time.Second {
			u.load(time.Second)
			if behind := u.written - len(follower.fake.raws("r")); ready(follower.Node) && behind > 1 {
				t.Errorf("the follower is ready, and %d events behind", behind)
			}
		}
		u.holdsBig(t, u.written)
		if follower.fake.restores != 1 || !ready(follower.Node) {
			t.Errorf("%d snapshots; %+v", follower.fake.restores, follower.Ready())
		}
		u.wantShortLog("after the follower has caught up")
	})
}

// A follower that gets only heartbeats does not know how far the log is. It is not ready.
func TestNotReadyWithoutTheLog(t *testing.T) {
	t.Parallel()
	var messages filter
	inBubble(t, messages.adjust, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		follower := c.nodes[c.follower()]
		for _, gets := range []bool{true, false, true} {
			messages.set(func(_, to raft.ServerID, m message) bool {
				return gets || to != follower.server().ID || m != entriesMessage
			})
			time.Sleep(15 * time.Second)
			if ready(follower.Node) != gets {
				t.Errorf("it gets entries: %t; %+v", gets, follower.Ready())
			}
		}
	})
}

// A follower that has stored little of a long log says how far it is behind the leader.
func TestLagCountsFromTheLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var slow atomic.Bool
	inBubble(t, func(id string, c *Config) {
		if id == "n3" {
			c.WrapLogStore = func(inner raft.LogStore) raft.LogStore { return busyLog{inner, &slow} }
		}
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		c.transferLeadership(t, 0)
		slow.Store(true)
		noise := make([]byte, 256<<10) // it does not compress
		rand.Read(noise)
		for range 100 { // too large for a few messages
			if err := c.nodes[0].write(string(noise)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(7 * time.Second)
		got, want := c.nodes[2].Status(), c.nodes[0].Status()
		if got.Lag == 0 || got.Lag != want.Commit-got.Applied {
			t.Errorf("the leader has committed %d; the follower says %+v", want.Commit, got)
		}
		slow.Store(false)
	})
}

// A former leader has more entries than the snapshot that it gets, and none of them was committed. It follows the log
// after this one snapshot, and keeps none of its own entries.
func TestSnapshotReplacesALongerLog(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	bothStores(t, func(t *testing.T, store string) {
		inBubble(t, func(_ string, c *Config) {
			shortLog(c)
			c.LogStore = store
		}, func(t *testing.T, c *cluster) {
			time.Sleep(5 * time.Second)
			old := c.nodes[c.leader()]
			c.fabric.Isolate(old.server().Address)
			for range 200 {
				old.raft.Apply(command.AppendEntry(nil, command.Entry{Commands: []command.Command{appendOf("r", `"never committed"`)}}), 0)
			}
			next := c.leader()
			c.proposeBig(t, next, 0, 110)
			time.Sleep(2 * lostAfter)
			c.fabric.Heal(old.server().Address)
			time.Sleep(15 * time.Second)
			c.proposeBig(t, next, 110, 111)
			time.Sleep(time.Second)
			c.holdsBig(t, 111)
			first, err := old.guard.FirstIndex()
			if old.fake.restores != 1 || err != nil || first < 80 {
				t.Errorf("%d snapshots; the log begins at %d, %v", old.fake.restores, first, err)
			}
		})
	})
}
