package repair

import (
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// peerAddresses lists the Raft addresses of the nodes that a damaged node can ask for help. It uses the first of three sources
// that names another node: the member list in the data directory, the newest healthy snapshot, and the bootstrap list.
func peerAddresses(cfg Config, snapshots *snapshot.Store) (addrs []raft.ServerAddress) {
	seen := map[raft.ServerAddress]bool{}
	add := func(id, addr string) {
		if a := raft.ServerAddress(addr); id != cfg.NodeID && !seen[a] {
			seen[a] = true
			addrs = append(addrs, a)
		}
	}
	if datadir.Alone(cfg.Dir) {
		return nil // the node has always been the only member, so the nodes of its bootstrap list have never had its data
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
