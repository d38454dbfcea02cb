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

// Catalogs are never changed. To add or remove runs, the indexer builds new catalogs for a slot, and replaces the old
// ones.

const (
	// fullCatalogBytes is the size at which a catalog gets no more runs.
	fullCatalogBytes = 8 << 20
	// maxIndexedBytes limits the memory for the transcript of a run. A run that needs more gets a row without words.
	maxIndexedBytes = 32 << 20
	// summedFrom is the first ordinal for which the indexer stores the sum (summary) of a thread. With fewer runs, it is as
	// fast to read their rows.
	summedFrom = 2
)

// rebuild replaces slots of the index once. The new catalogs have the rows of the old ones that are still valid.
type rebuild struct {
	*scan
	log        *slog.Logger
	firstPause time.Duration            // before the first retry of runs that cannot be read from the archive
	fill       bool                     // ended runs without a row get one
	useArchive bool                     // also those that only the archive has
	stripped   map[stored.StreamID]bool // runs whose words are dropped

	full bool // the last new slot has no catalog, and has runs that were not checked
	// threads are those whose sums are behind the new rows. With true, the sum can have the outdated summary of a pointer.
	threads map[event.ThreadID]bool
}

func (x *Indexer) newRebuild(p *pace) *rebuild {
	return &rebuild{scan: x.finder.newScan(p), log: x.finder.settings.Logger, firstPause: x.finder.settings.IndexEvery}
}

// update rebuilds a slot if it lacks ended runs, or has many deleted ones. It returns the end of the range that it has checked.
func (r *rebuild) update(ctx context.Context, slot *indexSlot) (event.SID, error) {
	notes, changes := &slot.Notes, slot.Changes()
	r.fill, r.useArchive = true, !time.Now().Before(notes.retryAt)
	retry := notes.unread > 0 && r.useArchive
	if notes.upToDateAt == changes && !retry {
		return slot.Last, nil
	}
	if slot.Size() > 0 {
		p, rows, err := r.rowValidity(ctx, slot)
		if err != nil {
			return slot.Last, err
		}
		notes.runs, notes.unread = rows-p.dead+len(p.unindexed), min(notes.unread, p.unindexedEnded)
		if p.unindexedEnded == notes.unread && !retry && p.dead <= rows/4 {
			notes.upToDateAt = changes
			return slot.Last, nil
		}
	}
	done, err := r.replace(ctx, []*indexSlot{slot})
	if err == nil {
		notes.upToDateAt = changes // if the slot has stayed
	}
	return done, err
}

// erase rebuilds a slot with a catalog if that has deleted runs.
func (r *rebuild) erase(ctx context.Context, slot *indexSlot) error {
	p, _, err := r.rowValidity(ctx, slot)
	if err == nil && p.dead > 0 {
		_, err = r.replace(ctx, []*indexSlot{slot})
	}
	return err
}

func (r *rebuild) rowValidity(ctx context.Context, slot *indexSlot) (p *rowValidity, rows int, err error) {
	cat, err := r.finder.index.Open(slot)
	if err != nil {
		return nil, 0, err
	}
	p, err = rowValidityOf(ctx, r.finder.state, slot, cat, r.pace)
	return p, cat.Len(), err
}

// replace rebuilds neighbouring slots. Of a single slot without a catalog, it takes only the runs for one catalog. It returns
// the end of the range that it has rebuilt.
func (r *rebuild) replace(ctx context.Context, old []*indexSlot) (event.SID, error) {
	dir, last := r.finder.index, old[len(old)-1].Last
	blank := len(old) == 1 && old[0].Size() == 0
	var slots []*indexSlot
	done := old[0].After
	for done != last && (len(slots) == 0 || !blank) {
		slot, err := r.build(ctx, done, last)
		if err != nil {
			dir.Remove(slots)
			return last, err
		}
		r.planRetry(&slot.Notes, &old[0].Notes)
		slots, done = append(slots, slot), slot.Last
	}
	if first := slots[0]; blank && done == last && first.Size() == 0 {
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
	case built.unread == 0:
	case r.useArchive:
		built.retryPause = min(max(2*old.retryPause, r.firstPause), maxIndexPause)
		built.retryAt = time.Now().Add(built.retryPause)
	default:
		built.retryAt, built.retryPause = old.retryAt, old.retryPause
	}
}

// build returns a slot with the first runs of a range. It has the whole range if all runs fit, unless that has no end.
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

// firstRuns returns as many heads as a catalog can have rows. They hold no view, because the rest of the work takes long.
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
	run := r.found(read.ListedRun{Run: head})
	if run.cat != nil {
		return b.Copy(run.cat.Catalog, run.row, !r.stripped[run.sid])
	}
	if !r.fill {
		return errSkipped
	}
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
	r.archive.requests = 0 // only pages have a limit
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
