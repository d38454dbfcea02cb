package raftlog

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// n3 has a longer log than n2, so only n3 can win. One election is enough.
func TestLeaderWhoseEntriesAreLostIsReplaced(t *testing.T) {
	t.Parallel()
	var messages filter
	inBubble(t, messages.adjust, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		c.transferLeadership(t, 0)
		term := c.nodes[0].raft.CurrentTerm()
		messages.set(func(_, to raft.ServerID, m message) bool { return to != "n2" || m != entriesMessage })
		c.proposeBig(t, 0, 0, 3)
		messages.set(func(from, _ raft.ServerID, m message) bool { return from != "n1" || m != entriesMessage })
		if c.nodes[0].write(`1`) == nil {
			t.Fatal("a write without a majority has succeeded")
		}
		time.Sleep(10 * time.Second)
		c.stands(t, term+1, "n1", "n2", "n3")
	})
}

// hugeState needs half a minute for an export, and again for a restore.
type hugeState struct{ State }

func (s hugeState) Export(ctx context.Context, w io.Writer) (uint64, error) {
	time.Sleep(30 * time.Second)
	return s.State.Export(ctx, w)
}

func (s hugeState) Restore(rc io.ReadCloser) error {
	time.Sleep(30 * time.Second)
	return s.State.Restore(rc)
}

// Neither follower gets entries, but one of them gets a snapshot.
func TestLeaderStaysDuringASnapshot(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var messages filter
	inBubble(t, func(id string, c *Config) {
		messages.adjust(id, c)
		shortLog(c)
		c.State = hugeState{c.State}
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		c.transferLeadership(t, 0)
		leader, term := c.nodes[0], c.nodes[0].raft.CurrentTerm()
		c.kill(2)
		if err := leader.write(`"` + strings.Repeat("x", 2<<20) + `"`); err != nil { // Raft gives a larger snapshot more time
			t.Fatal(err)
		}
		c.proposeBig(t, 0, 0, 200)
		time.Sleep(2 * lostAfter)
		c.start(2)
		await.Until(t, "the leader exports", func() bool { return leader.Status().Exporting })
		messages.set(func(_, to raft.ServerID, m message) bool { return to != "n2" || m != entriesMessage })
		await.NoError(t, "a write succeeds", func() error { return leader.write(`1`) })
		time.Sleep(time.Second)
		c.stands(t, term, "n1", "n3")
	})
}

// The follower gets entries all the time, but applies them too late.
func TestFollowerThatIsFarBehindIsStale(t *testing.T) {
	t.Parallel()
	inBubble(t, func(id string, c *Config) {
		if id == "n3" {
			c.State = slowApply{c.State}
		}
	}, func(t *testing.T, c *cluster) {
		time.Sleep(10 * time.Second)
		c.transferLeadership(t, 0)
		c.proposeBig(t, 0, 0, 60)
		await.Within(t, staleAfter+time.Second, "the follower is stale", func() bool { return c.nodes[2].Status().Stale })
		c.stands(t, c.nodes[0].raft.CurrentTerm(), "n1", "n2")
		c.settle()
		await.Within(t, time.Second, "the follower is ready", func() bool { return ready(c.nodes[2].Node) })
	})
}

type slowApply struct{ State }

func (s slowApply) ApplyBatch(logs []*raft.Log) []any {
	time.Sleep(time.Duration(len(logs)) * 300 * time.Millisecond)
	return s.State.ApplyBatch(logs)
}
