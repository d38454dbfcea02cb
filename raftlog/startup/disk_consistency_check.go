package startup

import (
	"fmt"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// A node has three things on disk: the state, Raft's snapshots and Raft's log. At its start, it checks that they fit together.
// It then keeps the state, restores it from a snapshot, or does not start with these data.

// Found is what a node finds on its disk when it starts. 0 means none.
type Found struct {
	Applied uint64 // the last entry that the state includes
	// Snapshot is the index of the newest snapshot. If that came from another node and has been restored, Restored is the last
	// entry that the state included after the restore. It can be higher than Snapshot.
	Snapshot, Restored uint64
	// Whole says that the snapshot contains a state from another node, which may not be restored yet. Otherwise the snapshot is
	// a marker: it only says that the state on this disk includes its index.
	Whole       bool
	First, Last uint64 // the first and the last index of the log
}

// Take fills in Snapshot, Restored and Whole from the newest snapshot. newest is nil if there is none.
func (f *Found) Take(newest *snapshot.Meta) {
	if newest != nil {
		f.Snapshot, f.Restored, f.Whole = newest.Index, newest.Restored, newest.Kind == snapshot.Received
	}
}

// How says how a node continues.
type How uint8

// The ways to continue.
const (
	// Refuse: the node does not start, and an error says why.
	Refuse How = iota
	// GoOn: keep the state and replay the log after it.
	GoOn
	// Restore: replace the state with the newest snapshot first.
	Restore
)

// Decide compares state, snapshot and log. If the state were behind the snapshot, the entries between them would be
// lost without notice. If the state is ahead of the log, the log lost entries that this node has acknowledged, and a
// vote with such a log could lose them for the whole cluster. In both cases, the data are repaired from the other
// nodes (package repair).
func Decide(f Found) (How, error) {
	if f.Whole {
		// The restore was not completed, or its end was not recorded. In both cases, Raft has appended nothing after
		// it. So the restore can be repeated.
		return Restore, nil
	}
	lastReceived := max(f.Last, f.Snapshot, f.Restored)
	switch {
	case f.Applied > lastReceived:
		// The state is ahead of everything that could have brought it there.
		return Refuse, fmt.Errorf("%w: the log was lost or is another node's: the state includes entry %d but log and snapshot end at %d", damage.ErrLog, f.Applied, lastReceived)
	case f.Applied < f.Snapshot:
		// The state is behind the snapshot.
		return Refuse, fmt.Errorf("%w: it ends at entry %d but a snapshot says that %d was flushed", damage.ErrState, f.Applied, f.Snapshot)
	case f.First > f.Snapshot+1 && f.Last > f.Snapshot:
		// The log continues after the snapshot, but with a gap: for example, the snapshot ends at 10 and the log begins at 15.
		return Refuse, fmt.Errorf("%w: the log begins at entry %d but the snapshot ends at %d: entries between are missing", damage.ErrState, f.First, f.Snapshot)
	}
	return GoOn, nil
}
