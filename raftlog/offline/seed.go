package offline

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// SeedConfig describes a node that starts with a state instead of an empty log.
type SeedConfig struct {
	Dir, NodeID string
	LogStore    string           // logstore.WAL (default) or logstore.Bolt
	Members     []datadir.Member // of the new cluster, the same on each of them
	ClusterID   string           // of the new cluster, the same on each of them
	Index, Term uint64           // of the last entry that the state includes
	ForgetKeys  bool             // remove the access keys of the old cluster, the same on each member
	Paused      bool             // begin with the pause of all agents, the same on each member
}

// Seed prepares Dir for a node that continues with a state which is already restored beside it. It writes the node's identity,
// a snapshot which says that the state includes cfg.Index, and a log whose only entry starts the new cluster.
func Seed(cfg SeedConfig) (err error) {
	if cfg.LogStore == "" {
		cfg.LogStore = logstore.WAL
	}
	if _, err := os.Stat(filepath.Join(cfg.Dir, "raft")); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("data directory %s has a log already", cfg.Dir)
	}
	if _, err := datadir.Claim(cfg.Dir, cfg.NodeID, cfg.LogStore); err != nil {
		return err
	}
	var conf raft.Configuration
	for _, m := range cfg.Members {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Raft)})
	}
	dir := filepath.Join(cfg.Dir, "raft")
	if err := snapshot.WriteMarker(filepath.Join(dir, "snapshots"), cfg.Index, cfg.Term, conf); err != nil {
		return err
	}
	// A single node stores its member list now. So it is known before the node's first start that the node is a cluster of its
	// own, and a check of its flags can notice a bootstrap list that names other nodes.
	if len(cfg.Members) == 1 {
		if err := (datadir.Cluster{ClusterID: cfg.ClusterID, Members: cfg.Members}).Write(cfg.Dir); err != nil {
			return err
		}
	}
	s, err := logstore.Open(dir, cfg.LogStore, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	var more []command.Command
	if cfg.ForgetKeys {
		more = append(more, command.ForgetKeys{})
	}
	if cfg.Paused {
		more = append(more, command.PauseAgents{Paused: true})
	}
	// The new cluster's first entry comes directly after the restored state, in the next term.
	return appendEntries(s, cfg.Index, cfg.Term+1, newClusterEntry(cfg.ClusterID, more...))
}
