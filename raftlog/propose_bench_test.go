package raftlog

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/logstore"
)

// noState gives every command a result and stores nothing, so that a benchmark measures only the log.
type noState struct {
	*fakeState
	applied, appliedTerm, term atomic.Uint64
}

func (s *noState) Apply(l *raft.Log) any { return s.ApplyBatch([]*raft.Log{l})[0] }

func (s *noState) ApplyBatch(logs []*raft.Log) []any {
	entryResults := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			if err := command.CheckEntry(l.Data); err != nil {
				panic(err)
			}
			count, _ := binary.Uvarint(l.Data[13:])
			results := make([]command.Result, count)
			for k := range results {
				results[k].Index = l.Index
			}
			entryResults[i] = results
			if count <= 2 { // a LeaderStart is alone or with the first level
				if e, err := command.DecodeEntry(l.Data); err == nil {
					if c, ok := e.Commands[0].(command.LeaderStart); ok {
						s.term.Store(c.Term)
					}
				}
			}
		}
		s.applied.Store(l.Index)
		s.appliedTerm.Store(l.Term)
	}
	s.changed.Notify()
	return entryResults
}

func (s *noState) Applied() uint64                 { return s.applied.Load() }
func (s *noState) LastEntry() (index, term uint64) { return s.applied.Load(), s.appliedTerm.Load() }
func (s *noState) LeaderTerm() uint64              { return s.term.Load() }

func (s *noState) Scrub(context.Context) error { return nil }
func (s *noState) Deletions() uint64           { return 0 }
func (s *noState) Erase(context.Context) error { return nil }

func (s *noState) StateHashAt(uint64) (uint64, bool) { return 0, false }

func freeAddr(t testing.TB) string {
	addr, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// tcpCluster opens three nodes over loopback TCP and returns them, the leader first.
func tcpCluster(t testing.TB, store string, state func() State) []*Node {
	var members []Member
	for i := range 3 {
		members = append(members, Member{ID: fmt.Sprintf("n%d", i+1), Raft: freeAddr(t), HTTP: "none"})
	}
	var nodes []*Node
	for _, m := range members {
		n, err := Open(Config{
			NodeID: m.ID, Dir: filepath.Join(t.TempDir(), m.ID), RaftAddr: m.Raft, Bootstrap: members, LogStore: store,
			State: state(), HoldFor: await.Limit, Fatal: func(err error) { t.Error(err) },
		})
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
		t.Cleanup(func() { n.Close() })
	}
	leader := await.Value(t, "a node leads", func() int {
		return slices.IndexFunc(nodes, func(n *Node) bool { return n.leadership.leaderTerm.Load() != nil })
	}, func(i int) bool { return i >= 0 })
	nodes[0], nodes[leader] = nodes[leader], nodes[0]
	return nodes
}

// BenchmarkPropose measures acknowledged proposals of one 256-byte event. Three nodes run in one process over
// loopback TCP. Each writer waits for its response. via says to which node the writers send.
func BenchmarkPropose(b *testing.B) {
	for _, store := range []string{logstore.WAL, logstore.Bolt} {
		for _, via := range []string{"leader", "follower"} {
			for _, writers := range []int{1, 16, 64, 256, 1024} {
				b.Run(fmt.Sprintf("store=%s/via=%s/writers=%d", store, via, writers), func(b *testing.B) {
					benchmarkPropose(b, store, via, writers)
				})
			}
		}
	}
}

func benchmarkPropose(b *testing.B, store, via string, writers int) {
	nodes := tcpCluster(b, store, func() State { return &noState{fakeState: openFake(&fakeDisk{})} })
	node := nodes[0]
	if via == "follower" {
		node = nodes[1]
	}
	raw := `{"type":"TEXT_MESSAGE_CONTENT","delta":"` + strings.Repeat("x", 216) + `"}`
	propose := func(w int) {
		if _, err := node.Propose(context.Background(), appendOf(event.RunID(fmt.Sprintf("run-%d", w)), raw)); err != nil {
			b.Error(err)
		}
	}
	propose(0)
	b.ReportAllocs()
	b.SetBytes(int64(len(raw)))
	b.ResetTimer()
	var left atomic.Int64
	left.Store(int64(b.N))
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for left.Add(-1) >= 0 {
				propose(w)
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "acked/s")
}

var _ io.Closer = (*Node)(nil)
