package offline

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// Recover makes a stopped node the only member of a new cluster, which continues with the node's log. It is for the
// case that a majority of the old cluster's disks is lost. Entries that were never acknowledged can become part of
// the log, as after any election. The cluster gets a new id, so that nodes of the old one are rejected if they
// return. raftAddr is the address on which the node will listen.
func Recover(dir, nodeID, raftAddr, clusterID string) (lastIndex uint64, err error) {
	id, snaps, err := openDataDir(dir, nodeID)
	if err != nil {
		return 0, err
	}
	// A damaged term and vote normally keep a node from starting. Here they can go, because the node leaves its cluster for ever.
	if _, err := logstore.OpenVotes(filepath.Join(dir, "raft")); errors.Is(err, damage.ErrVote) {
		if err := logstore.RemoveVotes(filepath.Join(dir, "raft")); err != nil {
			return 0, err
		}
	}
	s, err := logstore.Open(filepath.Join(dir, "raft"), id.LogStore, slog.New(slog.DiscardHandler))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	last, term, err := logEnd(s, snaps)
	if err != nil {
		return 0, err
	}
	if last == 0 {
		return 0, fmt.Errorf("data directory %s holds no log to recover", dir)
	}
	// A directory can have a mark which says that no other node has ever had its data. The repair and the check for a split
	// brain rely on it. Remove it, because nodes of the old cluster can have this data.
	if err := datadir.SetAlone(dir, false); err != nil {
		return 0, err
	}
	// Append two entries in a new term: a configuration with only this node, and the entry that sets the new cluster id.
	conf := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(nodeID), Address: raft.ServerAddress(raftAddr)}}}
	err = appendEntries(s, last, term+1,
		&raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(conf)}, newClusterEntry(clusterID))
	if err != nil {
		return 0, err
	}
	if err := damage.ClearContradiction(dir); err != nil {
		return 0, err
	}
	return last, datadir.Cluster{ClusterID: clusterID, Members: []datadir.Member{{ID: nodeID, Raft: raftAddr}}}.Write(dir)
}

// RecoverWithoutLog is like [Recover] for a node whose log is lost or damaged. The new cluster continues with the node's
// state, which includes the entry of that index and term. Later entries are lost. After an interruption, it can be repeated.
func RecoverWithoutLog(dir, nodeID, raftAddr, clusterID string, index, term uint64) error {
	id, snaps, err := openDataDir(dir, nodeID)
	if err != nil {
		return err
	}
	// Each snapshot says that the state was on disk up to its index. A state that ends earlier has lost entries.
	flushed, err := snaps.Highest()
	if err != nil {
		return err
	}
	if index == 0 || index < flushed {
		return fmt.Errorf("%w: it ends at entry %d", damage.ErrState, index)
	}
	// Continue only if the log is really damaged, because it is removed below.
	switch _, err := Verify(dir, &index); {
	case err == nil:
		return errors.New("the log is not damaged, and can have writes that the state lacks: leave out --without-log")
	case !errors.Is(err, damage.ErrLog):
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, "raft")); err != nil {
		return err
	}
	err = Seed(SeedConfig{
		Dir: dir, NodeID: nodeID, LogStore: id.LogStore, Members: []datadir.Member{{ID: nodeID, Raft: raftAddr}},
		ClusterID: clusterID, Index: index, Term: term,
	})
	if err != nil {
		return err
	}
	return errors.Join(damage.Absolve(dir), damage.ClearContradiction(dir)) // remove the files that keep the node from starting
}

// openDataDir returns the identity and the snapshots of a directory that must belong to the node.
func openDataDir(dir, nodeID string) (datadir.Identity, *snapshot.Store, error) {
	id, err := datadir.Read(dir)
	if err != nil {
		return id, nil, err
	}
	if id.NodeID != nodeID {
		return id, nil, fmt.Errorf("data directory %s belongs to node %s, not to %s", dir, id.NodeID, nodeID)
	}
	snaps, err := snapshot.Open(filepath.Join(dir, "raft", "snapshots"), slog.New(slog.DiscardHandler))
	return id, snaps, err
}

// logEnd returns the last index and the highest term in the directory.
func logEnd(s *logstore.Stores, snaps *snapshot.Store) (index, term uint64, err error) {
	newest, err := snaps.Newest()
	if err != nil {
		return 0, 0, err
	}
	if newest != nil {
		index, term = newest.Index, newest.Term
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return 0, 0, err
	}
	if last > index {
		var l raft.Log
		if err := s.Log.GetLog(last, &l); err != nil {
			return 0, 0, err
		}
		index, term = last, l.Term
	}
	current, err := s.Votes.Term()
	if err != nil {
		return 0, 0, err
	}
	return index, max(term, current), nil
}
