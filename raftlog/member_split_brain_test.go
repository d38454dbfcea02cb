package raftlog

import (
	"errors"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/await"
)

func TestSingleNodeTakesNoWritesBesideAnotherCluster(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		m.must(m.single("n1=loopback").Close())
		moved := m.single("n1")
		m.must(moved.raft.Snapshot().Error()) // now the log does not show that it was always alone
		m.must(moved.Close())
		otherCluster := m.single("n2")

		n1 := m.start("n1", "n1", "n2", "n3")
		err := m.write(n1)
		if !errors.As(err, new(*RivalError)) || !errors.Is(err, ErrUnavailable) || n1.splitBrain.check().OK {
			t.Fatalf("the first write: %v", err)
		}
		if _, err := n1.Renew(t.Context(), []Renewal{{Run: "r", Epoch: 1}}); !errors.As(err, new(*RivalError)) {
			t.Errorf("a renewal: %v", err)
		}
		m.start("n3")
		if err := n1.AddNode(t.Context(), NodeSpec{ID: "n3", Raft: "n3"}); !errors.As(err, new(*RivalError)) {
			t.Errorf("a new member: %v", err)
		}
		m.must(n1.ReadIndex(t.Context()))

		m.must(otherCluster.Close())
		await.Within(t, 5*time.Second, "writes resume", func() bool { return m.write(n1) == nil })
		m.start("n2", "n2")
		await.Within(t, 5*time.Second, "writes stop again", func() bool { return errors.As(m.write(n1), new(*RivalError)) })
	})
}

func TestOutdatedListStopsNoGrownOrShrunkCluster(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		m.must(m.single("n1").Close())
		n1 := m.start("n1", "n1", "n2", "n3")
		m.start("n2")
		m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2"}))
		await.Pass(time.Second)
		m.single("n3")
		m.must(m.write(n1))

		m.must(n1.RemoveNode(t.Context(), "n2"))
		for range 2 { // its past is first in the log, and then only in a snapshot
			m.must(n1.Close())
			n1 = m.start("n1", "n1", "n2", "n3")
			m.must(m.write(n1))
			m.must(n1.raft.Snapshot().Error())
		}
	})
}
