package offline

import (
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/logstore"
)

// newClusterEntry returns the first entry of a cluster that starts with the state of another one. Its Refound command gives
// that state the new cluster's id. Each node writes the entry itself, so it has no time, and is the same on all of them.
//
// The entry first raises the level, the version of the rules. That is safe even for an old state, because each new member is
// prepared by a build that supports this level.
func newClusterEntry(clusterID string, more ...command.Command) *raft.Log {
	commands := append([]command.Command{command.RaiseLevel{Level: command.LevelLifetimes}, command.Refound{ClusterID: clusterID}}, more...)
	return &raft.Log{Type: raft.LogCommand, Data: command.AppendEntry(nil, command.Entry{Commands: commands})}
}

// appendEntries appends entries of one term after last, and makes this term the current one.
func appendEntries(s *logstore.Stores, last, term uint64, entries ...*raft.Log) error {
	if err := s.Votes.SetTerm(term); err != nil {
		return err
	}
	for i, l := range entries {
		l.Index, l.Term = last+1+uint64(i), term
	}
	return s.Log.StoreLogs(entries)
}
