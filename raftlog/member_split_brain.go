package raftlog

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// RivalError says that a single node takes no writes, because nodes of its bootstrap list belong to another cluster. It
// wraps [ErrUnavailable], so nothing was written.
type RivalError struct {
	NodeID string
	Rivals []string // the ids of the nodes of other clusters
}

// Error says what has happened, and what to do.
func (e *RivalError) Error() string {
	return fmt.Sprintf("node %[1]s takes no writes: it is a cluster of its own, and its --bootstrap names nodes of another cluster (%[2]s). "+
		"Clusters are never merged. Save each one with runlog backup, because you lose the writes of the one that you give up. "+
		"To keep the data of %[1]s, stop the other nodes, move their data directories away, and start them with --join instead of --bootstrap. "+
		"To keep both clusters, remove the other nodes from the list of %[1]s", e.NodeID, strings.Join(e.Rivals, ", "))
}

// Unwrap returns [ErrUnavailable].
func (e *RivalError) Unwrap() error { return ErrUnavailable }

// splitBrain stops the writes of a node that has always been alone, while a node of its bootstrap list belongs to another
// cluster. The operator has then meant them to be one cluster, and clients use both. The rule applies to no other node,
// because an outdated list is normal there.
//
// The node stays the leader, so that all kinds of reads work.
type splitBrain struct {
	list         []Member // the bootstrap list. nil: the rule does not apply to this node
	peerIdentity *peerIdentity
	raft         *raft.Raft
	logger       *slog.Logger

	conflict atomic.Pointer[RivalError] // nil: there is no conflict
}

// err returns why nothing may be written now, or nil.
func (s *splitBrain) err() error {
	if conflict := s.conflict.Load(); conflict != nil {
		return conflict
	}
	return nil
}

// run polls the listed nodes until ctx ends, or until the cluster has a second member.
func (s *splitBrain) run(ctx context.Context) {
	for s.list != nil && isSoleMember(s.raft, s.peerIdentity.nodeID) {
		if sleep.For(ctx, pollListEvery) != nil {
			return
		}
		s.checkListed(ctx)
	}
	s.conflict.Store(nil)
}

// checkListed asks the listed nodes once.
func (s *splitBrain) checkListed(ctx context.Context) {
	conflict := &RivalError{NodeID: s.peerIdentity.nodeID}
	for _, other := range s.peerIdentity.identifyListed(ctx, s.list) {
		if other.ClusterID != "" && other.ClusterID != s.peerIdentity.clusterID() {
			conflict.Rivals = append(conflict.Rivals, other.entry.ID)
		}
	}
	switch {
	case ctx.Err() != nil: // the node closes, so missing responses do not mean that the conflict is over
	case len(conflict.Rivals) > 0:
		// Log only when the conflict begins.
		if s.conflict.Swap(conflict) == nil {
			s.logger.Error("there are two clusters", "error", conflict)
		}
	case s.conflict.Swap(nil) != nil:
		// There was a conflict, and the Swap above has ended it.
		s.logger.Info("no listed node responds for another cluster: this node takes writes again")
	}
}

// check returns the node's readiness check "cluster", which fails during a conflict.
func (s *splitBrain) check() Check {
	if err := s.err(); err != nil {
		return Check{"cluster", false, err.Error()}
	}
	return Check{"cluster", true, "no conflict with another cluster"}
}

// newSplitBrain is called when the node's Raft has started. It makes the first check, so that no write comes before that.
func newSplitBrain(ctx context.Context, n *Node) (*splitBrain, error) {
	s := &splitBrain{peerIdentity: n.peerIdentity, raft: n.raft, logger: n.logger}
	alone, err := wasAlwaysAlone(n)
	if err != nil || !alone || len(n.cfg.Bootstrap) < 2 {
		return s, err
	}
	n.logger.Warn("--bootstrap names other nodes, but this node is already a cluster of its own, and the list adds no members. Start the other nodes with --join")
	s.list = n.cfg.Bootstrap
	s.checkListed(ctx)
	return s, nil
}

// wasAlwaysAlone reports whether the node has created its cluster alone, and never had another member. That is so if the
// first configuration, entry 1 of the log, is still the only one. But a new address also adds a configuration. So the function
// stores its result as a mark in the data directory, and trusts that mark at later starts.
func wasAlwaysAlone(n *Node) (bool, error) {
	if !isSoleMember(n.raft, n.cfg.NodeID) {
		return false, datadir.SetAlone(n.cfg.Dir, false)
	}
	if datadir.Alone(n.cfg.Dir) {
		return true, nil
	}
	// Search for a configuration after the first one: in the newest snapshot, and then in the log entries after that snapshot.
	checkedThrough := uint64(1) // no entry up to this index is such a configuration
	newest, err := n.snapshots.Newest()
	if err != nil || newest != nil && newest.ConfigurationIndex > checkedThrough {
		return false, err
	}
	if newest != nil {
		checkedThrough = newest.Index
	}
	for index := n.raft.LastIndex(); index > checkedThrough; index-- {
		var l raft.Log
		if err := n.guard.GetLog(index, &l); err != nil || l.Type == raft.LogConfiguration {
			return false, err
		}
	}
	return true, datadir.SetAlone(n.cfg.Dir, true)
}
