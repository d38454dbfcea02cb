//go:build e2e

package raftlog

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/logstore"
)

// The largest events pass through every node while others write. Like hosts, the writers repeat an append without an
// response, because the leader can change on a busy machine.
func TestLargeEvents(t *testing.T) {
	tier.Large(t)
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

// largeEvent returns an event of the largest size.
func largeEvent() []byte {
	const before, after = `{"type":"RAW","event":"`, `"}`
	return fmt.Appendf(nil, "%s%s%s", before, bytes.Repeat([]byte("x"), event.MaxEventBytes-len(before)-len(after)), after)
}
