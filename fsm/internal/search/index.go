package search

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Index is this node's search index.
type Index = index.Directory[slotNotes]

// OpenIndex opens the index in dir. If dir is empty, the index stays without catalogs.
func OpenIndex(dir string) *Index { return index.OpenDirectory[slotNotes](dir) }

// indexSlot is a slot of the search index.
type indexSlot = index.Slot[slotNotes]

// slotNotes is what this process knows about a slot.
type slotNotes struct {
	presence atomic.Pointer[presence]
	rows     atomic.Int64 // that count, when the slot was last looked at

	// Only the indexer uses the rest.
	settled    uint64 // the slot's changes when it had nothing to do
	runs       int    // that the state had in the slot
	unread     int    // how many of them could not be read from the archive
	retryAt    time.Time
	retryPause time.Duration
}

// presence compares the catalog of a slot with the state.
type presence struct {
	changes        uint64    // of the slot, before the state was read
	live, imported index.Set // the rows that count, and those of imported runs
	dead           int       // the number of the other rows
	listed         int       // the number of rows with words
	others         []stored.StreamID
	othersEnded    int
}

// IndexBytes returns the size of the files of the index.
func IndexBytes(dir *Index) (size int64) {
	for _, slot := range dir.Slots() {
		size += slot.Size()
	}
	return size
}

// UnindexedRuns returns the number of ended runs without a row. It is exact when the indexer has seen all changes.
func UnindexedRuns(s *state.State, dir *Index) int64 {
	s.Mu.RLock()
	var ended int64
	if s.Active != nil {
		ended = int64(s.Active.Meta.Runs) - int64(len(s.OpenRuns.BySID))
	}
	s.Mu.RUnlock()
	for _, slot := range dir.Slots() {
		ended -= slot.Notes.rows.Load()
	}
	return max(0, ended)
}
