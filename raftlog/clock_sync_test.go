package raftlog

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// wrongClocks has the error of each node's clock.
type wrongClocks map[string]*atomic.Int64

func newWrongClocks(errors ...time.Duration) wrongClocks {
	w := wrongClocks{"n1": {}, "n2": {}, "n3": {}}
	w.set(errors...)
	return w
}

func (w wrongClocks) set(errors ...time.Duration) {
	for i, id := range []string{"n1", "n2", "n3"} {
		w[id].Store(int64(errors[i]))
	}
}

func (w wrongClocks) adjust(id string, c *Config) {
	c.WallClock = func() time.Time { return time.Now().Add(time.Duration(w[id].Load())) }
}

// checkClocks fails unless each running node has the right time of day, and a log's time that is so far ahead of it.
func (c *cluster) checkClocks(t *testing.T, when string, ahead time.Duration, nodes ...int) {
	t.Helper()
	time.Sleep(3 * time.Second) // some rounds of the leader, in the time of the bubble
	for _, i := range nodes {
		clock, now := c.nodes[i].fake.Clock(), event.Time(time.Now().UnixMilli())
		if distance(clock.TimeOfDay(), now) > correctionMs || distance(clock.Now, now+event.Time(ahead.Milliseconds())) > 5*correctionMs {
			t.Fatalf("%s: node %d has %+v at %d, want a log that is %v ahead", when, i, clock, now, ahead)
		}
	}
}

func TestWrongClocksOfLeadersChangeNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, newWrongClocks(-time.Hour, time.Hour, 0).adjust, func(t *testing.T, c *cluster) {
		for _, next := range []int{0, 1, 2, 1, 0} {
			time.Sleep(time.Minute)
			if c.leader() != next {
				c.transferLeadership(t, next)
			}
			c.checkClocks(t, "after a handover", 0, 0, 1, 2)
		}
		c.kill(0)
		c.leader()
		c.checkClocks(t, "with one right and one wrong clock", 0, 1, 2)
		time.Sleep(time.Minute)
		c.start(0)
		c.settle()
		c.checkClocks(t, "after a restart", 0, 0, 1, 2)
	})
}

func TestLogStaysAheadWhenClocksAreCorrected(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	clocks := newWrongClocks(time.Hour, time.Hour, time.Hour)
	inBubble(t, clocks.adjust, func(t *testing.T, c *cluster) {
		time.Sleep(time.Second)
		clocks.set(0, 0, 0)
		c.checkClocks(t, "in the same term", time.Hour, 0, 1, 2)

		time.Sleep(time.Minute)
		applied := c.nodes[c.leader()].fake.Applied()
		if time.Sleep(time.Minute); c.nodes[c.leader()].fake.Applied() != applied {
			t.Error("an idle cluster writes")
		}
		c.transferLeadership(t, c.follower())
		c.checkClocks(t, "after a handover in an idle cluster", time.Hour, 0, 1, 2)

		restarted := c.follower()
		c.stop(restarted)
		time.Sleep(time.Minute)
		c.start(restarted)
		c.settle()
		c.checkClocks(t, "after a restart in an idle cluster", time.Hour, 0, 1, 2)

		for i := range c.nodes {
			c.stop(i)
		}
		time.Sleep(2 * time.Hour)
		for i := range c.nodes {
			c.start(i)
		}
		c.leader()
		c.checkClocks(t, "after a long stop", 0, 0, 1, 2)
	})
}

func TestSlowFirstCommitDoesNotDelayTheTime(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	inBubble(t, func(_ string, c *Config) {
		c.WrapLogStore = func(inner raft.LogStore) raft.LogStore { return busyLog{inner, &slow} }
	}, func(t *testing.T, c *cluster) {
		slow.Store(true)
		leader := c.nodes[c.leader()]
		slow.Store(false)
		asked := event.Time(time.Now().UnixMilli())
		if err := leader.write(`1`); err != nil {
			t.Fatal(err)
		}
		if lag := asked - leader.fake.LogTime(); lag > 1 {
			t.Errorf("the entry is %d ms older than its request", lag)
		}
	})
}
