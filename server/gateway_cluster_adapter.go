package server

import (
	"context"
	"io"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server/archive"
)

// cluster converts the node's view of the cluster to the types of the gateway, and copies the node's state.
type cluster struct {
	*raftlog.Node
	state   *fsm.Machine
	archive *archive.Archive
	secure  *bool // whether the cluster is secure, which backups record. nil: unknown
}

// AddNode adds a node to the cluster. It fails if the cluster needs its archive, and the new node does not see that bucket.
func (c cluster) AddNode(ctx context.Context, n gateway.NewNode) error {
	if err := c.archive.Admit(ctx, n.ID, n.Raft); err != nil {
		return err
	}
	return c.Node.AddNode(ctx, raftlog.NodeSpec(n))
}

// Backup writes a copy of the state.
func (c cluster) Backup(ctx context.Context, w io.Writer) error {
	return c.state.BackupNoting(ctx, w, c.secure)
}

// Retention returns how long ended runs are kept.
func (c cluster) Retention() event.Retention { return c.state.Retention() }

// Members describes every node.
func (c cluster) Members(ctx context.Context) (gateway.Members, error) {
	s, err := c.Cluster(ctx)
	if err != nil {
		return gateway.Members{}, err
	}
	m := gateway.Members{ClusterID: s.ClusterID, Leader: s.Leader, Level: uint64(s.Level), ComparedIndex: s.ComparedIndex, Node: c.Status().NodeID}
	for _, n := range s.Nodes {
		member := gateway.Member{
			ID: n.ID, HTTP: n.HTTP, Raft: n.Raft, Role: n.Role, Voter: n.Voter, Promoting: n.Promoting, StateHash: n.StateHash,
			Version: n.Version, HoldsLevel: n.HoldsLevel, Instance: n.Instance, AdvertisedRaft: n.AdvertisedRaft,
		}
		if n.AppliedIndex != nil {
			member.AppliedIndex = *n.AppliedIndex
		}
		if n.Lag != nil {
			member.Lag = *n.Lag
		}
		m.Nodes = append(m.Nodes, member)
	}
	return m, nil
}

// Ready returns the node's checks.
func (c cluster) Ready() []gateway.Check {
	var checks []gateway.Check
	for _, k := range c.Node.Ready() {
		checks = append(checks, gateway.Check{Name: k.Name, OK: k.OK, Detail: k.Detail})
	}
	return checks
}
