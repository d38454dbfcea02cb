package search

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Index is this node's search index.
type Index = index.Directory[slotState]

// OpenIndex opens the index in dir. If dir is empty, the index stays without catalogs.
func OpenIndex(dir string) *Index { return index.OpenDirectory[slotState](dir) }

// indexSlot is a slot of the search index: a range of runs with at most one catalog. A catalog is a file with one row for
// each ended run.
type indexSlot = index.Slot[slotState]

// slotState is what this process knows about a slot. A row of its catalog is valid if the state still has that run.
type slotState struct {
	rowValidity atomic.Pointer[rowValidity]
	rows        atomic.Int64 // the number of valid rows when the slot was last checked

	// Only the indexer uses the rest.
	upToDateAt uint64 // the slot's count of changes when it last needed no rebuild
	runs       int    // how many runs the state had in the slot
	unread     int    // how many of them could not be read from the archive
	// When the unread runs are tried again, and the pause before that attempt.
	retryAt    time.Time
	retryPause time.Duration
}

// rowValidity is the result of comparing the catalog of a slot with the state.
type rowValidity struct {
	changes        uint64            // of the slot, before the state was read
	live, imported index.Set         // the valid rows, and those of imported runs
	dead           int               // the number of the other rows
	listed         int               // the number of rows with words
	unindexed      []stored.StreamID // the runs of the slot without a valid row
	unindexedEnded int               // how many of them have ended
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
