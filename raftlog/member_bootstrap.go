package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
)

// This file creates a new cluster from the bootstrap list, unless one of the listed nodes belongs to a cluster already. The
// bootstrap list names the members of a new cluster, and comes from the flag --bootstrap.

// pollListEvery is how often a node polls the other nodes of its bootstrap list, as long as their responses matter.
const pollListEvery = 500 * time.Millisecond

// bootstrap writes the first configuration on a node without a history. Every member does this with the same list, so
// that any majority of them can elect a leader. If the cluster exists already, the node waits for its leader's log.
func (n *Node) bootstrap(rc *raft.Config) error {
	if len(n.cfg.Bootstrap) == 0 {
		return nil
	}
	// n.guard is the log store, with checks for a failing disk. It has nothing to do with n.bootstrapGuard.
	hasHistory, err := raft.HasExistingState(n.guard, n.stores.Votes, n.snapshots)
	if err != nil {
		return err
	}
	if !hasHistory && n.state.Applied() > 0 {
		return errors.New("the state is not empty but there is no log")
	}
	if err := n.bootstrapGuard.checkListed(context.Background()); err != nil {
		return err
	}
	// The node has a history already, or an existing cluster has it as a member and will send the log.
	if hasHistory || n.bootstrapGuard.expected.Load() {
		return nil
	}
	var c raft.Configuration
	for _, m := range n.cfg.Bootstrap {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Raft)})
	}
	err = raft.BootstrapCluster(rc, n.guard, n.stores.Votes, n.snapshots, n.network.Raft(), c)
	if err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// bootstrapGuard keeps an empty node from creating a cluster while a node of its bootstrap list belongs to an existing one.
type bootstrapGuard struct {
	list         []Member
	peerIdentity *peerIdentity
	log          raft.LogStore
	snapshots    raft.SnapshotStore

	expected atomic.Bool // an existing cluster has this node as a member, or may have
}

// empty reports whether this node has at most its first configuration. So it has never led or followed a leader.
func (b *bootstrapGuard) empty() bool {
	// The first configuration is entry 1 of the log.
	if last, err := b.log.LastIndex(); err != nil || last > 1 || b.peerIdentity.state.Applied() > 0 {
		return false
	}
	snapshots, err := b.snapshots.List()
	return err == nil && len(snapshots) == 0
}

// run polls the listed nodes as long as this node is empty, because the node with the cluster can start later.
func (b *bootstrapGuard) run(ctx context.Context) {
	for len(b.list) > 1 && b.empty() && sleep.For(ctx, pollListEvery) == nil {
		if err := b.checkListed(ctx); err != nil && ctx.Err() == nil && b.empty() {
			b.peerIdentity.failure.fatal(err)
			return
		}
	}
}

// checkListed asks the listed nodes, if this node is empty. It returns an error if a cluster exists without this node, or knows
// it with another data directory.
func (b *bootstrapGuard) checkListed(ctx context.Context) error {
	if !b.empty() {
		return nil
	}
	var existing []listedNode
	for _, other := range b.peerIdentity.identifyListed(ctx, b.list) {
		// Stranger says that the other node knows this node's id with another data directory. checkResponse then always
		// returns an error. Its other errors do not matter here.
		if err := b.peerIdentity.checkResponse(&other.Greeting); other.Stranger {
			return err
		}
		if other.ClusterID != "" {
			existing = append(existing, other)
		}
	}
	// Known says that the other node has this node in its configuration. A node that is not Opened yet cannot say that. Then
	// waiting is safe, and the next check decides.
	expected := slices.ContainsFunc(existing, func(other listedNode) bool { return other.Known || !other.Opened })
	b.expected.Store(expected)
	if expected || len(existing) == 0 {
		return nil
	}
	return fmt.Errorf("cluster %s exists and node %s is not in it: start it with --join instead of --bootstrap, and give it the URL of node %s at %s",
		existing[0].ClusterID, b.peerIdentity.nodeID, existing[0].NodeID, existing[0].entry.HTTP)
}

// listedNode is a node that has responded at the address of an entry of the bootstrap list.
type listedNode struct {
	Greeting
	entry Member
}

// identifyListed returns the identities of the other nodes of a bootstrap list, as far as they respond.
func (g *peerIdentity) identifyListed(ctx context.Context, list []Member) []listedNode {
	nodes := make([]listedNode, len(list))
	var asked sync.WaitGroup
	for i, m := range list {
		if m.ID == g.nodeID {
			continue
		}
		asked.Go(func() {
			if remote, err := g.identify(ctx, raft.ServerAddress(m.Raft)); err == nil {
				nodes[i] = listedNode{remote, m}
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(nodes, func(n listedNode) bool { return n.NodeID == "" })
}
