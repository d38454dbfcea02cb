package raftlog

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/snapshot"
)

// This file reads Raft's configuration, the list of the members, and tracks the log index of that configuration.

// configuration returns the members of the cluster, as Raft knows them.
func configuration(r *raft.Raft) (raft.Configuration, error) {
	f := r.GetConfiguration()
	return f.Configuration(), f.Error()
}

// isSoleMember reports whether the cluster consists only of this node.
func isSoleMember(r *raft.Raft, self string) bool {
	conf, err := configuration(r)
	return err == nil && len(conf.Servers) == 1 && string(conf.Servers[0].ID) == self
}

// configIndex is the index of the last configuration that this node applied.
//
// With this index, Raft rejects a change of the membership that is based on an older configuration. Raft does not
// return the index itself: its GetConfiguration always returns 0, which turns the check off.
type configIndex struct{ index atomic.Uint64 }

// applied stores the index of the last configuration among the applied entries.
func (c *configIndex) applied(logs []*raft.Log) {
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			c.index.Store(max(c.index.Load(), l.Index))
		}
	}
}

// restored stores the index of the configuration in the newest snapshot.
func (c *configIndex) restored(snapshots *snapshot.Store) error {
	newest, err := snapshots.Newest()
	if err != nil {
		return fmt.Errorf("configuration of the snapshot: %w", err)
	}
	if newest != nil {
		c.index.Store(max(c.index.Load(), newest.ConfigurationIndex))
	}
	return nil
}

// currentConfiguration returns the members on which a change is based, and an index. With this index, Raft rejects the change if
// there is a newer configuration by then. The index is read first. So it can be too old, and the change fails, but it
// is never too new.
func (m *membership) currentConfiguration() (conf raft.Configuration, index uint64, err error) {
	index = m.configIndex.index.Load()
	conf, err = configuration(m.raft)
	return conf, index, err
}
