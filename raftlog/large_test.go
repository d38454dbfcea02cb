package raftlog

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/logstore"
)

// largeEvent returns an event of the largest size.
func largeEvent() []byte {
	const before, after = `{"type":"RAW","event":"`, `"}`
	return fmt.Appendf(nil, "%s%s%s", before, bytes.Repeat([]byte("x"), event.MaxEventBytes-len(before)-len(after)), after)
}

// The largest events pass through every node while others write. Like hosts, the writers repeat an append without an
// answer, because the leader can change on a busy machine.
func TestLargeEvents(t *testing.T) {
	t.Parallel()
	nodes := tcpCluster(t, logstore.WAL, func() State { return openFake(&fakeDisk{}) })
	ctx, cancel := context.WithTimeout(t.Context(), await.Limit)
	defer cancel()
	for _, n := range nodes { // until all members have reported their level
		await.Equal(t, "the level", event.LevelCurrent, func() event.Level { return n.state.Roster().Level })
	}
	write := func(n *Node, run event.RunID, producer string, seq uint64, raw string) {
		for {
			r, err := n.Propose(ctx, producing(appendOf(run, raw), event.ProducerID(producer), seq))
			if err == nil && r.Refusal == nil {
				return
			}
			if err == nil || ctx.Err() != nil {
				t.Errorf("event %d of %s through %s: %v, %v", seq, run, n.id, r.Refusal, err)
				return
			}
		}
	}
	large := string(largeEvent())
	written := make(chan struct{})
	var others sync.WaitGroup
	counts := make([]uint64, len(nodes))
	for i, n := range nodes {
		others.Go(func() {
			for {
				write(n, event.RunID(fmt.Sprint("small", i)), "p", counts[i], `{"type":"RAW"}`)
				counts[i]++
				select {
				case <-written:
					return
				default:
				}
			}
		})
	}
	for _, n := range nodes {
		write(n, "large", string(n.id), 0, large)
	}
	close(written)
	others.Wait()
	for _, n := range nodes {
		await.NoError(t, "the node has applied the log", func() error { return n.ReadIndex(ctx) }) // there can be an election
		state := n.state.(*fakeState)
		if got := state.raws("large"); len(got) != len(nodes) || got[0] != large {
			t.Errorf("%s holds %d large events", n.id, len(got))
		}
		for i, want := range counts {
			if got := state.raws(event.RunID(fmt.Sprint("small", i))); uint64(len(got)) != want {
				t.Errorf("%s holds %d small events of writer %d, not %d", n.id, len(got), i, want)
			}
		}
	}
}

// While a member has an older version, no event is written that this version could not apply, or would not hide.
func TestEventsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	command := func(c event.Command) []byte { return event.AppendCommand(nil, c) }
	record := []byte(`{"type":"RAW","source":"runlog.record","event":{"begin":"model#1"}}`)
	large, small := event.Event{Raw: largeEvent()}, event.Event{Raw: bytes.Repeat([]byte("x"), event.MaxBatchBytes)}
	for _, c := range []struct {
		command event.Command
		want    event.Level
	}{
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{large}}}, event.LevelAgentStreams},
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{small}}}, event.LevelRuns},
		{event.CreateRun{Run: "r", Started: &large}, event.LevelAgentStreams},
		{event.CreateRun{Run: "r", Started: &small}, event.LevelRuns},
		{&event.AppendRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{large}}}, event.LevelAgentStreams},
		{event.DeleteRun{Run: "r"}, event.LevelRuns},
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{small, {Raw: record}}}}, event.LevelSteps},
		{&event.AppendRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{{Raw: record}}}}, event.LevelSteps},
		{&event.OpenRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{{Raw: event.Wrap(nil, 1, record)}}, Seqs: []uint64{1}}}, event.LevelSteps},
	} {
		if b := command(c.command); exceeds(b, c.want) || !exceeds(b, c.want-1) {
			t.Errorf("%T: the first level that accepts it is not %d", c.command, c.want)
		}
	}
}

// Large proposals leave enough room for small ones.
func TestAdmissionOfLargeProposals(t *testing.T) {
	t.Parallel()
	a := admission{maxCommands: 100, maxBytes: 64 << 20}
	large := 0
	for a.enter(1, event.MaxEventBytes+100) == nil {
		large++
	}
	if large != 2 {
		t.Errorf("%d large proposals at once", large)
	}
	for range 50 {
		if err := a.enter(1, 100<<10); err != nil {
			t.Fatal(err)
		}
		defer a.leave(1, 100<<10)
	}
	for range large {
		a.leave(1, event.MaxEventBytes+100)
	}
	if err := a.enter(1, event.MaxEventBytes+100); err != nil {
		t.Errorf("after the others: %v", err)
	}
}
