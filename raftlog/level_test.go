package raftlog

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
)

// restartWithOlderData stops all nodes, gives their states a level below the floor, and starts some of them.
func (c *cluster) restartWithOlderData(nodes ...int) {
	c.settle()
	for i, n := range c.nodes {
		c.stop(i)
		n.fake.img.Roster.Level = event.LevelFloor - 1
		n.fake.flush()
	}
	for _, i := range nodes {
		c.start(i)
	}
}

func TestOlderDataGetsTheFloorWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		c.restartWithOlderData(0)
		if err := c.nodes[0].AwaitFloor(t.Context()); !errors.Is(err, ErrUnavailable) {
			t.Errorf("without a leader: %v", err)
		}
		if check := levelCheck(c.nodes[0].fake.Roster().Level); check.OK || !strings.Contains(check.Detail, "upgrade all nodes") {
			t.Errorf("without a leader: %+v", check)
		}

		c.start(1)
		for _, n := range c.nodes[:2] {
			if err := n.AwaitFloor(t.Context()); err != nil {
				t.Errorf("%s: %v", n.id, err)
			}
		}
		await.Pass(time.Minute)
		if level := c.nodes[0].fake.Roster().Level; level != event.LevelFloor {
			t.Errorf("the silent member can be of the last release, but the level is %d", level)
		}

		c.start(2)
		await.Equal(t, "the level", event.LevelCurrent, func() event.Level { return c.nodes[0].fake.Roster().Level })
	})
}

func TestStoredLevels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stored event.Level
		hold   bool
		want   string
	}{
		{0, true, ""}, // a new cluster
		{command.LevelRetention, false, ""},
		{event.LevelFloor - 1, true, "start all nodes without --hold-level"},
		{event.LevelFloor, true, ""},
		{event.LevelCurrent + 1, false, "run a newer build"},
	} {
		state := openFake(&fakeDisk{})
		if state.img.Roster.Level = c.stored; c.stored > 0 {
			state.img.ClusterID = "1"
		}
		err := checkStoredLevel(&Config{State: state, Level: event.LevelCurrent, HoldLevel: c.hold})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestLevelsOfGreetings(t *testing.T) {
	t.Parallel()
	state := openFake(&fakeDisk{})
	g := &peerIdentity{nodeID: "a", level: event.LevelCurrent, state: state}
	released, older := &Greeting{NodeID: "b", Level: event.LevelFloor}, &Greeting{NodeID: "c", Level: event.LevelFloor - 1}
	if err := g.checkPeer(older); err == nil || !strings.Contains(err.Error(), "stop all nodes") {
		t.Errorf("a node below the floor: %v", err)
	}
	if err := g.checkPeer(released); err != nil || g.firstLevel() != event.LevelFloor {
		t.Errorf("a new cluster with a node of the last release: level %d, %v", g.firstLevel(), err)
	}
	state.img.ClusterID, state.img.Roster.Level = "1", event.LevelCurrent
	if err := g.checkPeer(released); err == nil || !strings.Contains(err.Error(), "upgrade the node first") {
		t.Errorf("a node below the level of the cluster: %v", err)
	}
}
