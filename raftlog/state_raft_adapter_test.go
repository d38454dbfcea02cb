package raftlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm/stored"
)

type brokenState struct{ State }

func (brokenState) ApplyBatch([]*raft.Log) []any { panic(fmt.Errorf("apply: %w", stored.ErrDamaged)) }

// If the state cannot be read while an entry is applied, the process ends at once. The damage must be recorded before.
func TestDamageInApplyIsNoted(t *testing.T) {
	t.Parallel()
	var noted error
	m := &raftFSM{State: brokenState{}, terms: &termMemory{state: &fakeState{}}, markDamaged: func(err error) { noted = err }}
	defer func() {
		if recover() == nil || !errors.Is(noted, stored.ErrDamaged) {
			t.Errorf("noted %v", noted)
		}
	}()
	m.ApplyBatch(nil)
}

// TestRestartDoesNotGoBackInTime: without a leader, a node has what it had applied, and nothing that was not committed.
func TestRestartDoesNotGoBackInTime(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		leader, follower := m.start("n1", "n1", "n2"), m.start("n2", "n1", "n2")
		m.must(m.write(leader))
		if leader.Status().Role != RoleLeader {
			leader, follower = follower, leader
		}
		m.must(follower.ReadIndex(t.Context()))
		m.must(follower.Close())
		if err := m.write(leader); !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatalf("a write without a majority: %v", err)
		}
		m.must(leader.Close())
		for _, id := range []string{"n1", "n2"} {
			n := m.start(id) // the fake state has flushed nothing
			if got := n.state.(*fakeState).raws("r"); len(got) != 1 {
				t.Errorf("%s has %d events", id, len(got))
			}
			m.must(n.Close())
		}
	})
}
