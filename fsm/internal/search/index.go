package search

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Index is this node's search index.
type Index = index.Directory[slotState]

// OpenIndex opens the index in dir. If dir is empty, the index stays without catalogs.
func OpenIndex(dir string) *Index { return index.OpenDirectory[slotState](dir) }

// indexSlot is a slot of the search index: a range of runs with at most one catalog. A catalog is a file with one row for
// each ended run. A slot counts the changes of its runs, so an equal count shows that an earlier check still holds. The slot's
// field Notes is its [slotState].
type indexSlot = index.Slot[slotState]

// slotState is what this process knows about a slot. A row of its catalog is valid, or "live", if the state still has that run.
// Otherwise it is "dead", for example because the run was deleted.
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
	changes        uint64                // the slot's count of changes, from before the state was read
	live, imported index.Set             // the valid rows, and those among them whose runs came from an import
	dead           int                   // the number of invalid rows
	listed         int                   // the number of valid rows whose run has its words in this catalog (index.Listed)
	unindexed      []stored.StreamID     // the runs of the slot without a valid row
	unindexedEnded int                   // how many of them have ended
	firstLoggedAt  event.Time            // when the slot's first run has started in the log; 0: it has none
	recorded       []event.RecordedTimes // by row; nil if no row has any
	origins        rowOrigins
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
	// The ended runs are all runs minus the open ones. Then subtract those that have a valid row.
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
