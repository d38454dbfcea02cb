package doctor

import (
	"context"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/server"
)

// This file checks that a node's flags, its stored membership and the running cluster agree.

// examinedNode is the node of the configuration, as its flags and its data directory describe it.
type examinedNode struct {
	// clusterID is empty if the directory has no data of a cluster. joins says that the flags have --join.
	id, clusterID string
	single        bool // it has always been the only member
	joins         bool
}

// membership compares the node's flags with its stored membership, and does a handshake with the other members.
func (e *Examination) membership(ctx context.Context, c *server.Config, running bool) {
	r, storedCluster, handshake := &e.Report, datadir.ReadCluster(c.Dir), raftlog.Meet(c.Security.Between())
	e.node = examinedNode{
		id: c.ID, clusterID: storedCluster.ClusterID, joins: len(c.Join) > 0,
		single: datadir.Alone(c.Dir),
	}
	self := raftlog.Greeting{NodeID: c.ID, ClusterID: storedCluster.ClusterID, Version: c.Version}
	if id, err := datadir.Read(c.Dir); err == nil {
		self.DirID = id.DirID
	}
	// With --join, the cluster learns this node's current address. Otherwise the stored address must be right, which Self checks.
	if len(c.Join) == 0 {
		Self(ctx, r, self, storedCluster.Members, c.AdvertiseRaft, running, handshake)
	}
	switch stored, listed := len(storedCluster.Members), len(c.Bootstrap); {
	// The first start. The other nodes of --bootstrap need not run yet, so it is only a warning if Peers cannot reach one.
	case stored == 0:
		Peers(ctx, r, self, server.RaftMembers(c.Bootstrap), Warning, handshake)
	// The node began alone, and the operator has added members to --bootstrap, which counts only at the first start.
	case stored == 1 && listed > 1:
		r.add(Warning, "--bootstrap", "start the other nodes on empty directories with --join URL, and remove them from this list",
			"%s is already a cluster of its own, and the list adds no members. Other nodes with this list can create a second cluster", c.ID)
	// The cluster has grown, but --bootstrap still names only this node.
	case stored > 1 && listed == 1:
		r.add(Warning, "--bootstrap", "replace it with --join and the URLs of the other members",
			"the list names only %s. With an empty disk, the node would create a second cluster", c.ID)
	}
	// A stored member that does not respond is a problem.
	Peers(ctx, r, self, storedCluster.Members, Problem, handshake)
}

// compare reports if the node does not fit the cluster that responds. It is for a node that is not running, and so gives no view
// of its own.
func (n examinedNode) compare(r *Report, c *client.Cluster) {
	subject := "node " + n.id
	switch _, member := census.Member(c, n.id); {
	case c.ClusterID == "": // the responding node has no cluster yet, so there is nothing to compare
	case n.clusterID != "" && n.clusterID != c.ClusterID:
		level := Warning // the addresses in its flags can be out of date, and lead to another cluster
		// A node that has always been alone has never had other members, so old addresses do not explain the difference.
		if n.single {
			level = Problem
		}
		r.add(level, subject, census.SplitAdvice, "its data and the nodes that it lists belong to different clusters, %s and %s", n.clusterID, c.ClusterID)
	// The node has data of this cluster, but is not a member any more.
	case n.clusterID != "" && !member && !n.joins:
		r.add(Warning, subject, "leave it stopped, or start it with --join URL instead of --bootstrap", "it was removed from the cluster")
	// The node wants to join with an empty directory, under the id of an existing member.
	case n.clusterID == "" && member && n.joins:
		r.add(Warning, subject, "check --data. If the right directory is lost: runlog cluster remove "+n.id,
			"it is a member already, but its directory has no data. The cluster rejects it if it has run before")
	}
}
