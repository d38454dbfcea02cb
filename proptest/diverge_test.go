package proptest

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/damage"
)

// mutant applies one entry incorrectly, as a bug or defective memory would.
type mutant struct {
	*fsm.Machine
	alter func(*command.Entry)
	armed atomic.Bool
}

// ApplyBatch implements raft.BatchingFSM.
func (m *mutant) ApplyBatch(logs []*raft.Log) []any {
	for i, l := range logs {
		if l.Type == raft.LogCommand && bytes.Contains(l.Data, []byte("marked")) && m.armed.Swap(false) {
			e, err := command.DecodeEntry(bytes.Clone(l.Data))
			if err != nil {
				panic(err)
			}
			m.alter(&e)
			wrong := *l
			wrong.Data = command.AppendEntry(nil, e)
			logs[i] = &wrong
		}
	}
	return m.Machine.ApplyBatch(logs)
}

// TestDivergenceIsCaught makes a small change to the state of one node, the leader or a follower. That node
// must stop and report the reason. The other nodes must continue.
func TestDivergenceIsCaught(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, alter := range map[string]func(*command.Entry){
		"a byte of an event": func(e *command.Entry) {
			for _, c := range e.Commands {
				if a, ok := c.(*command.Append); ok {
					raw := a.Events[0].Raw
					copy(raw[bytes.Index(raw, []byte("marked")):], "Marked")
				}
			}
		},
		"an event's time": func(e *command.Entry) { e.Time++ },
		"a command is lost": func(e *command.Entry) {
			for i, c := range e.Commands {
				if _, ok := c.(*command.Append); ok {
					e.Commands[i] = command.ReleaseLock{Name: "none"}
				}
			}
		},
	} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/leader=%t", name, leads), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { diverge(t, leads, alter) })
			})
		}
	}
}

func diverge(t *testing.T, leads bool, alter func(*command.Entry)) {
	states := map[string]*mutant{}
	failed := make(chan string, 3)
	c := testcluster.Start(t, testcluster.Log(func(cfg *raftlog.Config) {
		m := &mutant{Machine: cfg.State.(*fsm.Machine), alter: alter}
		states[cfg.NodeID], cfg.State = m, m
		cfg.Fatal = func(err error) {
			if !errors.Is(err, damage.ErrDiverged) {
				t.Errorf("%s: %v", cfg.NodeID, err)
			}
			failed <- cfg.NodeID
		}
	}))
	appendTo(t, c.Node(0), `{"type":"RUN_STARTED"}`)
	odd := c.Follower()
	if leads {
		odd = c.Leader()
	}
	states[fmt.Sprintf("n%d", odd+1)].armed.Store(true)
	_, _ = c.Node(odd).Propose(t.Context(), oneEvent(t, `{"type":"CUSTOM","name":"marked","value":1}`)) // the response of the diverged node does not matter
	select {
	case id := <-failed:
		if want := fmt.Sprintf("n%d", odd+1); id != want {
			t.Fatalf("%s stopped, the odd one is %s", id, want)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("nobody noticed")
	}
	c.Stop(odd)
	appendTo(t, c.Node((odd+1)%3), `{"type":"RUN_FINISHED"}`)
	time.Sleep(10 * time.Second)
	if len(failed) > 0 {
		t.Errorf("%s stopped, too", <-failed)
	}
	for i := range 3 {
		if n := c.Node(i); n != nil {
			for _, check := range n.Ready() {
				if check.Name == "state" && !check.OK {
					t.Errorf("n%d: %s", i+1, check.Detail)
				}
			}
		}
	}
}

func appendTo(t *testing.T, n *testcluster.Node, raw string) {
	t.Helper()
	r, err := n.Propose(t.Context(), oneEvent(t, raw))
	if err != nil || r.Refusal != nil {
		t.Fatalf("%s: %v, %v", raw, err, r.Refusal)
	}
}

func oneEvent(t *testing.T, raw string) *command.Append {
	t.Helper()
	e, err := event.ParseEvent([]byte(raw))
	if err != nil {
		t.Fatal(err)
	}
	return &command.Append{Run: "r", Events: []event.Event{e}}
}
