package supervise

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/raftlog/datadir"
)

// TestKeepRaft: nodes that continue with old data have their old Raft addresses, also if one of them has lost its data. An
// address that is in use is an error that names it.
func TestKeepRaft(t *testing.T) {
	t.Parallel()
	old := localNodes(t.TempDir(), 0, 0)
	if err := anyPorts(old); err != nil {
		t.Fatal(err)
	}
	cluster := datadir.Cluster{ClusterID: "c"}
	for _, n := range old {
		cluster.Members = append(cluster.Members, datadir.Member{ID: n.ID, Raft: n.Raft})
	}
	for _, n := range old[1:] {
		if err := os.MkdirAll(filepath.Join(n.Dir, "raft"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := cluster.Write(n.Dir); err != nil {
			t.Fatal(err)
		}
	}
	again := localNodes(strings.TrimSuffix(old[0].Dir, "n1"), 0, 0)
	if err := anyPorts(again); err != nil {
		t.Fatal(err)
	}
	if err := reuseRaftAddresses(again); err != nil {
		t.Fatal(err)
	}
	for i, n := range again {
		if n.Raft != old[i].Raft || n.HTTP == old[i].HTTP {
			t.Errorf("%s had %s and %s, and has %s and %s", n.ID, old[i].Raft, old[i].HTTP, n.Raft, n.HTTP)
		}
	}
	l, err := net.Listen("tcp", old[1].Raft)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	again[1].Raft = "127.0.0.1:1"
	if err := reuseRaftAddresses(again); err == nil || !strings.Contains(err.Error(), old[1].Raft) {
		t.Errorf("with an address in use: %v", err)
	}
}
