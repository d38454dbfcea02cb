package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/tier"
)

// writeStep is how far a node has come with a write of its log when the power fails.
type writeStep string

const (
	stepLost     writeStep = "lost"     // nothing is on the disk
	stepOnDisk   writeStep = "on_disk"  // the entry is on the disk, but the sync has not returned
	stepReturned writeStep = "returned" // the node knows that the entry is durable
)

var errPowerCut = errors.New("power cut")

// haltingLog is a LogStore whose writes stop at a step, and fail there when the power is cut.
type haltingLog struct {
	raft.LogStore
	at    atomic.Value // the writeStep. Without one, writes do not stop
	began atomic.Bool  // a write has begun since the step was set
	cut   chan struct{}
}

func (h *haltingLog) StoreLogs(logs []*raft.Log) error {
	at, halts := h.at.Load().(writeStep)
	h.began.Store(halts)
	if at != stepLost {
		if err := h.LogStore.StoreLogs(logs); err != nil || at != stepOnDisk {
			return err
		}
	}
	<-h.cut
	return errPowerCut
}

func (h *haltingLog) IsMonotonic() bool { return true }

// The three nodes write an entry at the same time. The power fails with each of them at each step. Then a pair of nodes
// continues without the third one, which returns later.
func TestPowerCutAtEachStep(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	testPowerCuts(t, 0)
}

// testPowerCuts tests all combinations of steps. The node that is late changes with each of them, and begins at late.
func testPowerCuts(t *testing.T, late int) {
	all := []writeStep{stepLost, stepOnDisk, stepReturned}
	for _, leader := range all {
		for i, first := range all {
			for _, second := range all[i:] { // the order of the followers makes no difference
				t.Run(fmt.Sprintf("leader=%s,followers=%s+%s,late=%d", leader, first, second, late), func(t *testing.T) {
					testPowerCut(t, [3]writeStep{leader, first, second}, late)
				})
				late = (late + 1) % 3
			}
		}
	}
}

// cutEvent is written during the power cut. The log has it compressed.
var cutEvent = spaces(minCompressedBytes)

// testPowerCut tests one power cut. steps and late count from the leader.
func testPowerCut(t *testing.T, steps [3]writeStep, late int) {
	logs := map[string]*haltingLog{}
	inBubble(t, func(id string, c *Config) {
		c.WrapLogStore = func(inner raft.LogStore) raft.LogStore {
			logs[id] = &haltingLog{LogStore: inner, cut: make(chan struct{})}
			return logs[id]
		}
	}, func(t *testing.T, c *cluster) {
		write := func(raw string) {
			if _, err := c.nodes[c.leader()].Propose(t.Context(), appendOf("r", raw)); err != nil {
				t.Fatal(err)
			}
		}
		write(`"before"`)
		time.Sleep(5 * time.Second) // a new cluster writes some entries of its own
		late = (c.leader() + late) % 3
		acknowledged := cutPowerDuringWrite(t, c, logs, steps)
		c.start((late + 1) % 3)
		c.start((late + 2) % 3)
		write(`"after"`)
		c.start(late)
		c.settle()

		got := c.nodes[0].fake.raws("r")
		kept, dropped := slices.Equal(got, []string{`"before"`, cutEvent, `"after"`}), slices.Equal(got, []string{`"before"`, `"after"`})
		if !kept && (acknowledged || !dropped) {
			t.Errorf("acknowledged: %v, and the run is %s", acknowledged, got)
		}
		for _, n := range c.nodes[1:] {
			if other := n.fake.raws("r"); !slices.Equal(other, got) {
				t.Errorf("n1 has %s, and %s has %s", got, n.id, other)
			}
		}
	})
}

// cutPowerDuringWrite proposes an event, lets each node come to its step, and stops all nodes.
func cutPowerDuringWrite(t *testing.T, c *cluster, logs map[string]*haltingLog, steps [3]writeStep) (acknowledged bool) {
	l := c.leader()
	for i, step := range steps {
		logs[c.nodes[(l+i)%3].id].at.Store(step)
	}
	leader, result := c.nodes[l].Node, make(chan error, 1)
	go func() {
		_, err := leader.Propose(t.Context(), appendOf("r", cutEvent))
		result <- err
	}()
	time.Sleep(100 * time.Millisecond)
	committed := steps[0] == stepReturned && slices.Contains(steps[1:], stepReturned)
	for _, n := range c.nodes {
		if !logs[n.id].began.Load() {
			t.Errorf("%s has not got the entry", n.id)
		}
		if !committed && len(n.fake.raws("r")) > 1 {
			t.Errorf("%s has applied an entry that is not committed", n.id)
		}
		c.fabric.Isolate(raft.ServerAddress(n.id))
	}
	for i, n := range c.nodes {
		close(logs[n.id].cut)
		c.stop(i)
	}
	for _, n := range c.nodes {
		c.fabric.Heal(raft.ServerAddress(n.id))
	}
	err := <-result
	if committed && err != nil || !committed && !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("committed: %v, and the answer is %v", committed, err)
	}
	return err == nil
}
