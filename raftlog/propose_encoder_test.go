package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// spaces returns JSON of that size, which compresses to almost nothing.
func spaces(size int) string { return `"` + strings.Repeat(" ", size-2) + `"` }

func TestWhichAppendsAreCompressed(t *testing.T) {
	t.Parallel()
	e := newEncoder()
	for _, c := range []struct {
		size   int
		sender *event.Sender
		want   command.Kind
	}{
		{minCompressedBytes - 1, nil, command.KindAppend},
		{minCompressedBytes, nil, command.KindCompressedAppend},
		{minCompressedBytes, &event.Sender{}, command.KindCompressedAppend},
		{maxCompressedBytes, nil, command.KindCompressedAppend},
		{maxCompressedBytes + 1, nil, command.KindAppend},
	} {
		a := appendOf("r", spaces(c.size))
		a.Sender = c.sender
		if got := command.Kind(e.encode(a)[0]); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestSnapshotsAreLeftToTheirSegment(t *testing.T) {
	t.Parallel()
	a := appendOf("r", spaces(minCompressedBytes))
	a.Events[0].Header.Type = event.TypeStateSnapshot
	if compresses(a) {
		t.Error("a snapshot gets a frame of its own")
	}
}

func TestLargeEventsAreCompressedInTheLog(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		large, other, leader := spaces(100_000), spaces(9000), c.nodes[c.leader()]
		for _, i := range []int{c.leader(), c.follower()} {
			run := event.RunID(fmt.Sprint("r", i))
			before, _ := leader.guard.Growth.Counted()
			r, err := c.nodes[i].Propose(t.Context(), appendOf(run, large))
			results := appendAll(t, c.nodes[i].Node, appendOf(run, "1"), appendOf(run, large, other), appendOf(run, "2"))
			for _, a := range append(results, AppendResult{Result: r, Err: err}) {
				var l raft.Log
				if err := errors.Join(a.Err, leader.guard.GetLog(a.Result.Index, &l)); err != nil || len(l.Data) > 1000 {
					t.Errorf("an entry of %d bytes: %v", len(l.Data), err)
				}
			}
			c.settle()
			if after, _ := leader.guard.Growth.Counted(); after-before < int64(2*len(large)) {
				t.Errorf("only %d bytes count for the next snapshot", after-before)
			}
			for _, n := range c.nodes {
				if pending := n.committer.admission.bytes.Load(); pending != 0 || !slices.Equal(n.fake.raws(run), []string{large, "1", large, other, "2"}) {
					t.Errorf("%s has other events, or %d pending bytes", n.id, pending)
				}
			}
		}
	})
}

func TestLimitsCountDecompressedBytes(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		a, leader := appendOf("r", spaces(command.MaxEntryBytes*2/3)), c.nodes[c.leader()].committer
		encoded := leader.encoder.encode(a)
		if queued, _ := newQueue().add(nil, false, encoded, encoded); queued[0].group == queued[1].group {
			t.Error("one entry has both appends")
		}
		leader.admission.bytes.Add(leader.admission.maxBytes - 100_000)
		for _, i := range []int{c.leader(), c.follower()} {
			_, err := c.nodes[i].Propose(t.Context(), a)
			if all := appendAll(t, c.nodes[i].Node, a)[0].Err; !errors.Is(err, ErrOverloaded) || !errors.Is(all, ErrOverloaded) {
				t.Errorf("node %d: %v and %v", i, err, all)
			}
		}
	})
}
