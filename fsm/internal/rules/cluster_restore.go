package rules

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The rules for a cluster that is created from a backup. Clients can still have offsets and epochs from after the
// backup, which the new cluster must not use again. So each restore begins a new era.

// adoptRestoredState gives a new cluster id to a state that came from a backup, and removes the old members from the roster,
// which is the replicated data about the cluster itself.
func adoptRestoredState(tx *transaction, c *command.Refound) command.Result {
	roster := *tx.state.Roster.Load()
	roster.Members = nil
	// This flag makes the first leader of the new cluster call beginEra. Eras exist only from command.LevelChanges on.
	roster.Refounded = roster.Level >= command.LevelChanges
	tx.changes.Meta.ClusterID = c.ClusterID
	tx.effects.WriteString(c.ClusterID)
	suspendRetention(tx) // otherwise the restored runs could be purged at once
	inheritArchive(tx)   // the packs in the archive belong to the old cluster
	return storeRoster(tx, &roster)
}

const (
	// maxEraStep limits by how much the number of the era grows at one restore. So offsets stay exact as JavaScript numbers for
	// 512 restores.
	maxEraStep = 4096
	// changesPerEra is by how much the offsets of changes jump when the number of the era grows by 1.
	changesPerEra = 1 << 32
)

// beginEra is called for the first leader after a restore. It moves the change feed beyond all offsets that readers can have,
// and the locks beyond all epochs that holders can have. Runs and subscriptions get higher epochs only at their next
// acquisition, so that their holders survive a planned move to a new cluster.
func beginEra(tx *transaction) {
	// Two restores of one backup should get different era numbers. They can have the same cluster id and the same log until
	// here, so the step, from 1 to maxEraStep, is a hash that includes the time.
	step := 1 + xxhash.Sum64(binary.BigEndian.AppendUint64([]byte(tx.changes.Meta.ClusterID), uint64(tx.now)))%maxEraStep
	roster := *tx.state.Roster.Load()
	roster.Refounded = false
	era := event.Era{Number: roster.Era().Number + step, Index: tx.index}
	if roster.Level >= command.LevelLifetimes {
		era.Began = tx.now
	}
	roster.Eras = append(slices.Clip(roster.Eras), era)
	// The old cluster can have given out lock epochs after the backup. LostCount, which is computed from era.Began, is above
	// them.
	tx.changes.Meta.LockEpoch = max(tx.changes.Meta.LockEpoch, event.Epoch(era.LostCount()))
	storeRoster(tx, &roster)
	tx.changes.SkipChanges(event.Offset(step * changesPerEra))
	tx.wake.Changes = true
}
