package search

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The search index divides all runs into ranges of stream ids, the slots. A slot has at most one catalog, which is a file with a
// row and the words for each ended run. Catalogs are never changed. To add or remove runs, the indexer builds new catalogs for a
// slot, and replaces the old ones. The last slot reaches to [index.End], so new runs arrive there. It never has a catalog.
//
// A run that only the archive has is copied from the catalog that the archive keeps beside the run's pack, the object with its
// events. If that fails, the run counts as unread, and is tried again later.
//
// Lists show a summary of each thread: a title and totals. The stored summary of a thread's first ended runs is called its sum.
// A rebuild does not compute sums. It only collects the threads whose sums the indexer must update afterwards.

const (
	// fullCatalogBytes is the size at which a catalog gets no more runs.
	fullCatalogBytes = 8 << 20
	// maxIndexedBytes limits the memory for the transcript of a run. A run that needs more gets a row without words.
	maxIndexedBytes = 32 << 20
	// summedFrom is the ordinal (position in the thread, from 0) of the first run that makes the indexer store the thread's sum.
	// With fewer runs, it is as fast to read their rows.
	summedFrom = 2
)

// rebuild replaces slots of the index once. The new catalogs have the rows of the old ones that are still valid. Only
// [rebuild.update] sets fill and useArchive, so all other rebuilds add no rows. [Indexer.strip] sets stripped, to save space.
type rebuild struct {
	// scan reads rows and events of runs. Its pace is the throttle: pace.step rests when the work has used its share of the CPU.
	*scan
	log        *slog.Logger
	firstPause time.Duration            // before the first retry of runs that cannot be read from the archive
	fill       bool                     // ended runs without a row get one
	useArchive bool                     // also those that only the archive has
	stripped   map[stored.StreamID]bool // runs whose words are dropped

	full bool // the last catalog that was built had no room for all runs of its range, so the indexer must continue
	// threads has the threads of the newly added runs, whose sums must be updated. The value is true if the sum must be computed
	// from the beginning, which is so for an archived run. Until now, the sum may have used the summary that was stored when
	// the run was archived, and an older version of runlog can have computed that one.
	threads map[event.ThreadID]bool
}

func (x *Indexer) newRebuild(p *pace) *rebuild {
	return &rebuild{scan: x.finder.newScan(p), log: x.finder.settings.Logger, firstPause: x.finder.settings.IndexEvery}
}

// update rebuilds a slot if it lacks ended runs, or has many deleted ones. It returns the end of the range that it has checked.
func (r *rebuild) update(ctx context.Context, slot *indexSlot) (event.SID, error) {
	// notes is what this process remembers about the slot. changes rises whenever one of the slot's runs changes.
	notes, changes := &slot.Notes, slot.Changes()
	r.fill, r.useArchive = true, !time.Now().Before(notes.retryAt)
	// retry says that it is time for another attempt at the unread runs.
	retry := notes.unread > 0 && r.useArchive
	if notes.upToDateAt == changes && !retry {
		return slot.Last, nil
	}
	// A slot with a size has a catalog.
	if slot.Size() > 0 {
		validity, rows, err := r.rowValidity(ctx, slot)
		if err != nil {
			return slot.Last, err
		}
		// The slot's runs are those with a valid row, and those without a row (unindexed). A dead row is that of a deleted run.
		notes.runs, notes.unread = rows-validity.dead+len(validity.unindexed), min(notes.unread, validity.unindexedEnded)
		// The catalog can stay if only the unread runs lack a row, and at most a quarter of its rows belong to deleted runs.
		if validity.unindexedEnded == notes.unread && !retry && validity.dead <= rows/4 {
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

// rowValidity compares the slot's catalog with the state. rows is the number of all rows in the catalog.
func (r *rebuild) rowValidity(ctx context.Context, slot *indexSlot) (validity *rowValidity, rows int, err error) {
	cat, err := r.finder.index.Open(slot)
	if err != nil {
		return nil, 0, err
	}
	validity, err = rowValidityOf(ctx, r.finder.state, slot, cat, r.pace)
	return validity, cat.Len(), err
}

// replace rebuilds neighbouring slots. Of a single slot without a catalog, it takes only the runs for one catalog. It returns
// the end of the range that it has rebuilt.
func (r *rebuild) replace(ctx context.Context, old []*indexSlot) (event.SID, error) {
	dir, last := r.finder.index, old[len(old)-1].Last
	noCatalog := len(old) == 1 && old[0].Size() == 0
	var slots []*indexSlot
	done := old[0].After
	// Build catalogs until the range is covered. A slot without a catalog can have a very long backlog, so it gets only one.
	for done != last && (len(slots) == 0 || !noCatalog) {
		slot, err := r.build(ctx, done, last)
		if err != nil {
			dir.Remove(slots)
			return last, err
		}
		r.planRetry(&slot.Notes, &old[0].Notes)
		slots, done = append(slots, slot), slot.Last
	}
	// The slot had no catalog, and the rebuild has made none, because no run got a row. So the old slot stays, and only takes the
	// new counts and the plan for the retry.
	if first := slots[0]; noCatalog && done == last && first.Size() == 0 {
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
	case r.useArchive:
		built.retryPause = min(max(2*old.retryPause, r.firstPause), maxIndexPause)
		built.retryAt = time.Now().Add(built.retryPause)
	// This rebuild did not try the archive, so the old plan stays.
	default:
		built.retryAt, built.retryPause = old.retryAt, old.retryPause
	}
}

// build returns a slot with the first runs of the range (after, last], as many as fit into one catalog.
func (r *rebuild) build(ctx context.Context, after, last event.SID) (*indexSlot, error) {
	runs, more, err := r.firstRuns(ctx, after, last)
	if err != nil {
		return nil, err
	}
	b := index.NewBuilder(func() error { return r.pace.step(ctx) })
	taken, unread := 0, 0
	for ; taken < len(runs) && b.Size() < fullCatalogBytes; taken++ {
		if err := r.add(ctx, b, runs[taken]); errors.Is(err, errSkipped) {
			unread++
		} else if err != nil {
			return nil, err
		}
	}
	// The new slot ends at its last run in two cases: more runs follow that did not fit, or the range is the open one at the
	// end of the index, which must stay free for new runs.
	if r.full = more || taken < len(runs); r.full || last == index.End && b.Len()+unread > 0 {
		last = event.SID(runs[taken-1].SID)
	}
	slot := &indexSlot{After: after, Last: last}
	if b.Len() > 0 {
		catalog, err := b.Finish()
		if err == nil {
			slot, err = r.finder.index.Write(after, last, catalog)
		}
		if err != nil {
			return nil, err
		}
	}
	slot.Notes.runs, slot.Notes.unread = taken, unread
	slot.Notes.rows.Store(int64(b.Len()))
	return slot, nil
}

// firstRuns returns the heads of the first runs of a range, as many as a catalog can have rows. They are copies, so that no view
// of Badger stays open during the rest of the work, which takes long.
func (r *rebuild) firstRuns(ctx context.Context, after, last event.SID) (runs []*stored.Run, more bool, err error) {
	for run, err := range runsBetween(ctx, r.finder.state, after, last) {
		if err == nil {
			err = r.pace.step(ctx)
		}
		if err != nil || len(runs) == index.MaxRows {
			return runs, true, err
		}
		head := *run.Run
		head.Metadata = nil
		runs = append(runs, &head)
	}
	return runs, false, nil
}

// add adds an ended run from its row, from the catalog of its pack, or from its events. The error is errSkipped if the run
// stays without a row.
func (r *rebuild) add(ctx context.Context, b *index.Builder, head *stored.Run) error {
	if err := r.pace.step(ctx); err != nil || !head.Ended() {
		return err
	}
	// found looks for the run's row in the present catalog of its slot, and sets run.cat if that row is valid.
	run := r.found(read.ListedRun{Run: head})
	// Such a row is copied, with its words unless the run is among the stripped ones.
	if run.cat != nil {
		return b.Copy(run.cat.Catalog, run.row, !r.stripped[run.sid])
	}
	if !r.fill {
		return errSkipped
	}
	// A pointer says where a run is in the archive. It is nil here if the run is not archived, or if this node has a copy.
	pointer, err := pointerWithoutCopy(r.finder.state, run)
	switch {
	case err != nil:
		return err
	case pointer != nil && r.useArchive:
		err = r.addFromPack(ctx, b, run)
	case pointer != nil:
		return errSkipped
	default:
		err = r.addFromEvents(ctx, b, run)
	}
	// Collect the thread for the update of its sum: see the field threads.
	if err == nil && (head.Ordinal >= summedFrom || pointer != nil) {
		if r.threads == nil {
			r.threads = make(map[event.ThreadID]bool)
		}
		r.threads[head.Thread] = r.threads[head.Thread] || pointer != nil
	}
	return err
}

// addFromPack copies the row of a run from the catalog of its pack. It does not read the run itself if that catalog is
// missing. That would be one request for each run, and the leader will soon have written the catalog.
func (r *rebuild) addFromPack(ctx context.Context, b *index.Builder, run *foundRun) error {
	r.archive.requests = 0 // the limit on requests is for the pages of searches, not for the indexer
	cat, row, err := r.packRow(ctx, run)
	if err != nil {
		return err
	}
	if cat == nil {
		return errSkipped
	}
	return b.Copy(cat.Catalog, row, true)
}

func (r *rebuild) addFromEvents(ctx context.Context, b *index.Builder, run *foundRun) error {
	var whole *projection.WholeRun
	err := r.read(ctx, run, func(read *state.RunRead) (err error) {
		defer func() { // every node reads every run, so one fault in a projection could stop the whole cluster
			if recover() != nil {
				r.log.Error("a run cannot be indexed", "run", read.Run.ID, "stack", string(debug.Stack()))
				err = errSkipped
			}
		}()
		// The folds number the runs of a thread from 1, and ordinals begin at 0.
		folds := projection.NewWholeRun(uint64(read.Run.Ordinal)+1, maxIndexedBytes)
		if err = feed(ctx, read, 0, r.pace, folds.Apply); err == nil {
			whole = folds
		}
		return err
	})
	if whole == nil || err != nil {
		return err
	}
	return read.AddToIndex(b, run.head.Run, whole)
}
