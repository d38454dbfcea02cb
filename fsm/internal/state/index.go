package state

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/stored"
)

// IndexSlot is a slot of the search index. The state holds the slots, because Apply touches them. Package search does the rest.
type IndexSlot = index.Slot[SlotNotes]

type indexDirectory = index.Directory[SlotNotes]

// SlotNotes is what this process knows about a slot.
type SlotNotes struct {
	Presence atomic.Pointer[Presence]
	Rows     atomic.Int64 // that count, when the slot was last looked at

	// Only the indexer uses the rest.
	Settled    uint64 // the slot's changes when it had nothing to do
	Runs       int    // that the state had in the slot
	Unread     int    // how many of them could not be read from the archive
	RetryAt    time.Time
	RetryPause time.Duration
}

// Presence compares the catalog of a slot with the state.
type Presence struct {
	Changes        uint64    // of the slot, before the state was read
	Live, Imported index.Set // the rows that count, and those of imported runs
	Dead           int       // the number of the other rows
	Listed         int       // the number of rows with words
	Others         []stored.StreamID
	OthersEnded    int
}
