package raftlog

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
)

func TestEmptyNodesCreateNoSecondCluster(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		early := m.start("n2", "n1", "n2", "n3")
		n1 := m.single("n1")
		stopped := await.Receive(t, "the node that came first stops", m.fatal)
		m.must(early.Close())
		_, again := m.open("n2", "n1", "n2", "n3")
		_, late := m.open("n3", "n1", "n2", "n3")
		for i, err := range []error{stopped, again, late} {
			if err == nil || !strings.Contains(err.Error(), "--join") {
				t.Errorf("start %d: %v", i, err)
			}
		}
		n2 := m.start("n2")
		m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2", Voter: true}))
		m.must(m.write(n2))
		m.must(n2.ReadIndex(t.Context()))
	})
}

func TestLateMemberWaitsForTheLog(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		n1, n2 := m.start("n1", "n1", "n2", "n3"), m.start("n2", "n1", "n2", "n3")
		m.must(m.write(n1))
		m.must(n1.ReadIndex(t.Context()))
		m.must(n2.Close())
		await.Until(t, "there is no leader", func() bool { return n1.Status().LeaderID == "" })
		n3 := m.start("n3", "n1", "n2", "n3")
		if !n3.bootstrapGuard.expected.Load() {
			t.Error("the node could begin an election")
		}
		await.NoError(t, "it makes the majority", func() error { return m.write(n3) })
	})
}
