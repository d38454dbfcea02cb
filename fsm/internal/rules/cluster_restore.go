package rules

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
)

// refound gives a new cluster id to a state that came from a backup.
func refound(tx *transaction, c *event.Refound) event.Result {
	r := *tx.state.Roster.Load()
	r.Members = nil
	r.Refounded = r.Level >= event.LevelChanges
	tx.changes.Meta.ClusterID = c.ClusterID
	tx.effects.WriteString(c.ClusterID)
	suspendRetention(tx)
	inheritArchive(tx)
	return keepRoster(tx, &r)
}

const (
	// maxEraStep limits by how much the number of the era grows. So offsets are exact in JavaScript for 512 restores.
	maxEraStep = 4096
	// changesOfEra is by how much the offsets of changes jump for each of these steps.
	changesOfEra = 1 << 32
)

// beginEra is called for the first leader after a restore. It moves the changes beyond all offsets that readers can have, and
// the locks beyond all epochs. Runs and subscriptions move at their next acquisition, so their holders survive a planned move.
// Two restores of one backup can have the same cluster id and the same log until here. Only the time tells them apart.
func beginEra(tx *transaction) {
	step := 1 + xxhash.Sum64(binary.BigEndian.AppendUint64([]byte(tx.changes.Meta.ClusterID), uint64(tx.now)))%maxEraStep
	r := *tx.state.Roster.Load()
	r.Refounded = false
	era := event.Era{Number: r.Era().Number + step, Index: tx.index}
	if r.Level >= event.LevelLifetimes {
		era.Began = tx.now
	}
	r.Eras = append(slices.Clip(r.Eras), era)
	tx.changes.Meta.LockEpoch = max(tx.changes.Meta.LockEpoch, event.Epoch(era.LostCount()))
	keepRoster(tx, &r)
	tx.changes.SkipChanges(event.Offset(step * changesOfEra))
	tx.wake.Changes = true
}
