package startup

import (
	"fmt"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// Examine reads the whole log and the newest snapshot. It decides how a node continues with them and with a state
// that includes the entries up to applied. f has the indexes that it has found, and how is the decision. It changes nothing.
func Examine(applied uint64, stores *logstore.Stores, snapshots *snapshot.Store) (f Found, how How, err error) {
	f.Applied = applied
	newest, err := snapshots.Newest()
	if err != nil {
		return f, Refuse, err
	}
	if newest != nil {
		// This is checked now, because Raft would only say that it cannot load a snapshot.
		if err := snapshots.Verify(newest); err != nil {
			return f, Refuse, err
		}
	}
	f.Take(newest) // sets f.Snapshot and the other fields about the snapshot
	if f.First, err = stores.Log.FirstIndex(); err != nil {
		return f, Refuse, fmt.Errorf("read the log's bounds: %w", err)
	}
	if f.Last, err = stores.Log.LastIndex(); err != nil {
		return f, Refuse, fmt.Errorf("read the log's bounds: %w", err)
	}
	// A node with any data has had a term. If none is stored, the node has lost its term and vote.
	if !stores.Votes.Known() && (f.Applied > 0 || f.Snapshot > 0 || f.Last > 0) {
		return f, Refuse, fmt.Errorf("%w: there is no file with them", damage.ErrVote)
	}
	// Check looks for damaged or lost entries. The log need not have those that the snapshot includes.
	if err := stores.Log.Check(f.Snapshot); err != nil {
		return f, Refuse, err
	}
	how, err = Decide(f)
	return f, how, err
}
