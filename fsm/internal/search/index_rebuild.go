package search

import (
	"context"
	"log/slog"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The search index divides all runs, in the order of their creation, into ranges: the slots. A slot has at most one catalog, which
// is a file with a row and the words for each ended run. Catalogs are never changed, so a rebuild replaces whole slots:
//
//	before   runs 1-900: catalog A    runs 901 and later: no catalog
//	after    runs 1-900: catalog A    runs 901-950: new catalog B       runs 951 and later: no catalog
//
// This file decides whether a slot needs that, and replaces it. index_catalog_build.go fills the new catalogs. A slot's range is
// from After (exclusive) to Last (inclusive), which are internal ids of runs.
//
// An ended run is "unread" if a rebuild has left it without a row, for example because the archive was down. Such runs are tried
// again after a pause.

// rebuild replaces slots of the index once. The new catalogs have the rows of the old ones that are still valid.
type rebuild struct {
	*scan      // reads rows and events of runs. Its pace makes it rest when it has used its share of the CPU
	log        *slog.Logger
	firstPause time.Duration // before the first retry of runs that cannot be read from the archive
	newRows    rowSource
	stripped   map[stored.StreamID]bool // runs whose words are dropped, to save space

	// The results, for the indexer. index_catalog_build.go sets them.
	full    bool                    // the last new catalog had no room for all runs of its range
	threads map[event.ThreadID]bool // the threads whose stored summaries must be updated; true: from their first run
}

// rowSource says which ended runs get a row if they have none.
type rowSource int

const (
	noNewRows    rowSource = iota
	rowsFromNode           // those whose events this node has
	rowsFromNodeAndArchive
)

func (x *Indexer) newRebuild(p *pace) *rebuild {
	return &rebuild{scan: x.finder.newScan(p), log: x.finder.settings.Logger, firstPause: x.finder.settings.IndexEvery}
}

// update rebuilds a slot if it lacks ended runs, or has many deleted ones. It returns the end of the range that it has checked.
func (r *rebuild) update(ctx context.Context, slot *indexSlot) (event.SID, error) {
	notes := &slot.Notes      // what this process remembers about the slot
	changes := slot.Changes() // rises whenever one of the slot's runs changes
	pauseIsOver := !time.Now().Before(notes.retryAt)
	r.newRows = rowsFromNode
	if pauseIsOver {
		r.newRows = rowsFromNodeAndArchive
	}
	retryIsDue := notes.unread > 0 && pauseIsOver
	if notes.upToDateAt == changes && !retryIsDue {
		return slot.Last, nil
	}
	if hasCatalog(slot) {
		validity, rows, err := r.rowValidity(ctx, slot)
		if err != nil {
			return slot.Last, err
		}
		// A dead row is that of a deleted run, and an unindexed run has no row.
		notes.runs = rows - validity.dead + len(validity.unindexed)
		notes.unread = min(notes.unread, validity.unindexedEnded)
		lacksOnlyUnread, hasFewDeadRows := validity.unindexedEnded == notes.unread, validity.dead <= rows/4
		if lacksOnlyUnread && hasFewDeadRows && !retryIsDue {
			notes.upToDateAt = changes
			return slot.Last, nil
		}
	}
	done, err := r.replace(ctx, []*indexSlot{slot})
	if err == nil {
		notes.upToDateAt = changes // this matters only if replace has kept the slot
	}
	return done, err
}

// erase rebuilds a slot if its catalog has rows of deleted runs. The slot must have a catalog.
func (r *rebuild) erase(ctx context.Context, slot *indexSlot) error {
	validity, _, err := r.rowValidity(ctx, slot)
	if err == nil && validity.dead > 0 {
		_, err = r.replace(ctx, []*indexSlot{slot})
	}
	return err
}

func hasCatalog(slot *indexSlot) bool { return slot.Size() > 0 }

// rowValidity compares the slot's catalog with the state. rows is the number of all rows in the catalog.
func (r *rebuild) rowValidity(ctx context.Context, slot *indexSlot) (validity *rowValidity, rows int, err error) {
	cat, err := r.finder.index.Open(slot)
	if err != nil {
		return nil, 0, err
	}
	validity, err = rowValidityOf(ctx, r.finder.state, slot, cat, r.pace)
	return validity, cat.Len(), err
}

// replace rebuilds neighbouring slots. It returns the end of the range that it has rebuilt.
func (r *rebuild) replace(ctx context.Context, old []*indexSlot) (event.SID, error) {
	dir, last := r.finder.index, old[len(old)-1].Last
	// A single slot without a catalog can have very many runs that wait for a row. It gets only one catalog at a time.
	isBacklog := len(old) == 1 && !hasCatalog(old[0])
	var slots []*indexSlot
	done := old[0].After
	for done != last {
		slot, err := r.build(ctx, done, last)
		if err != nil {
			dir.Remove(slots)
			return last, err
		}
		r.planRetry(&slot.Notes, &old[0].Notes)
		slots, done = append(slots, slot), slot.Last
		if isBacklog {
			break
		}
	}
	// No run of the backlog has got a row. So the old slot stays, and only takes the new counts and the plan for the retry.
	if first := slots[0]; isBacklog && done == last && !hasCatalog(first) {
		current, built := &old[0].Notes, &first.Notes
		current.runs, current.unread, current.retryAt, current.retryPause = built.runs, built.unread, built.retryAt, built.retryPause
		return last, nil
	}
	if done != last {
		slots = append(slots, &indexSlot{After: done, Last: last})
	}
	dir.Replace(old, slots)
	return done, nil
}

// planRetry sets the time for the next attempt at those runs of a new slot that could not be read from the archive.
func (r *rebuild) planRetry(built, old *slotState) {
	switch {
	// All runs could be read.
	case built.unread == 0:
	// This attempt has failed, so the pause doubles.
	case r.newRows == rowsFromNodeAndArchive:
		built.retryPause = min(max(2*old.retryPause, r.firstPause), maxIndexPause)
		built.retryAt = time.Now().Add(built.retryPause)
	// This rebuild did not try the archive, so the old plan stays.
	default:
		built.retryAt, built.retryPause = old.retryAt, old.retryPause
	}
}
