package raftlog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/await"
)

func storedAddress(n *Node, id string) string {
	s, _ := serverOf(n.raft.GetConfiguration().Configuration(), id)
	return string(s.Address)
}

func TestOnlyASoleMemberStoresItsAddress(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		m.must(m.single("n1=first").Close())
		n1 := m.single("n1=second")
		m.start("n2")
		m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2"}))
		m.must(n1.Close())
		n1 = m.single("n1=third")
		if got := storedAddress(n1, "n1"); got != "second" {
			t.Errorf("the stored address is %s", got)
		}
		m.start("n3")
		err := n1.AddNode(t.Context(), NodeSpec{ID: "n3", Raft: "n3"})
		if err == nil || !strings.Contains(err.Error(), "cannot reach node n1 at second") {
			t.Errorf("a node that cannot reach the leader: %v", err)
		}
	})
}

func TestCopyDisplacesNoLiveNode(t *testing.T) {
	withMachines(t, func(t *testing.T, m *machines) {
		n1, n2 := m.single("n1"), m.start("n2")
		m.must(n1.AddNode(t.Context(), NodeSpec{ID: "n2", Raft: "n2"}))
		await.Pass(time.Second)
		other := &machines{t, m.fabric, t.TempDir(), map[string]*fakeDisk{}, m.fatal}
		m.must(os.CopyFS(filepath.Join(other.dir, "n2"), os.DirFS(filepath.Join(m.dir, "n2"))))
		other.start("n2=copy")
		move := NodeSpec{ID: "n2", Raft: "copy"}
		if err := n1.AddNode(t.Context(), move); err == nil || storedAddress(n1, "n2") != "n2" {
			t.Errorf("while the original runs: %v", err)
		}
		m.must(n2.Close())
		if err := n1.AddNode(t.Context(), move); err != nil || storedAddress(n1, "n2") != "copy" {
			t.Errorf("after the original has stopped: %v", err)
		}
	})
}
