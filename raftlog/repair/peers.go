package repair

import (
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// peerAddresses lists the Raft addresses of the other members that this node's directory and the bootstrap list contain.
func peerAddresses(cfg Config, snapshots *snapshot.Store) (addrs []raft.ServerAddress) {
	seen := map[raft.ServerAddress]bool{}
	add := func(id, addr string) {
		if a := raft.ServerAddress(addr); id != cfg.NodeID && !seen[a] {
			seen[a] = true
			addrs = append(addrs, a)
		}
	}
	if datadir.Alone(cfg.Dir) {
		return nil // the nodes of its list have never had its data
	}
	for _, m := range datadir.ReadCluster(cfg.Dir).Members {
		add(m.ID, m.Raft)
	}
	if len(addrs) == 0 {
		for _, s := range snapshots.Configuration().Servers {
			add(string(s.ID), string(s.Address))
		}
	}
	if len(addrs) == 0 {
		for _, m := range cfg.Bootstrap {
			add(m.ID, m.Raft)
		}
	}
	return addrs
}
