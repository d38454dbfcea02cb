package search

import (
	"context"
	"errors"
	"runtime/debug"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// This file fills one new catalog for a [rebuild]. The catalog covers a range of runs, its slot, and has a row for each ended run.
// A row comes from the first of these sources that has the run:
//
//  1. the slot's old catalog;
//  2. the run's events on this node;
//  3. the catalog that the archive keeps beside the run's pack.

const (
	// fullCatalogBytes is the size at which a catalog gets no more runs.
	fullCatalogBytes = 8 << 20
	// maxIndexedBytes limits the memory for the transcript of a run. A run that needs more gets a row without words.
	maxIndexedBytes = 32 << 20
	// summedFrom is the position in its thread, from 0, of the first run that makes the indexer store a summary of the thread (its
	// title and totals). With fewer runs, it is as fast to read their rows.
	summedFrom = 2
)

// build returns a slot with the first runs of the range (after, last], as many as fit into one catalog.
func (r *rebuild) build(ctx context.Context, after, last event.SID) (*indexSlot, error) {
	runs, more, err := r.firstRuns(ctx, after, last)
	if err != nil {
		return nil, err
	}
	// pace.step rests when the work has used its share of the CPU.
	b := index.NewBuilder(func() error { return r.pace.step(ctx) })
	taken, unread := 0, 0
	for ; taken < len(runs) && b.Size() < fullCatalogBytes; taken++ {
		if err := r.add(ctx, b, runs[taken]); errors.Is(err, errSkipped) {
			unread++
		} else if err != nil {
			return nil, err
		}
	}
	// r.full tells the indexer that the range has further runs.
	r.full = more || taken < len(runs)
	// The range at the end of the index must stay without a catalog, because new runs arrive there.
	wouldCoverEnd := last == index.End && b.Len()+unread > 0
	if r.full || wouldCoverEnd {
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
	run := r.found(read.ListedRun{Run: head})
	if run.cat != nil { // the old catalog has a valid row
		// The words of the runs in r.stripped are dropped, to save space.
		withWords := !r.stripped[run.sid]
		return b.Copy(run.cat.Catalog, run.row, withWords)
	}
	// r.newRows says which sources this rebuild may use for a run without a row.
	if r.newRows == noNewRows {
		return errSkipped
	}
	pointer, err := pointerWithoutCopy(r.finder.state, run)
	onlyInArchive := pointer != nil
	switch {
	case err != nil:
		return err
	case !onlyInArchive:
		err = r.addFromEvents(ctx, b, run)
	case r.newRows == rowsFromNodeAndArchive:
		err = r.addFromPack(ctx, b, run)
	default:
		return errSkipped
	}
	if err == nil && (head.Ordinal >= summedFrom || onlyInArchive) {
		// Until now, the summary of an archived run's thread may have used what was stored when the run was archived. An older
		// version of runlog can have computed that.
		r.requestSummary(head.Thread, onlyInArchive)
	}
	return err
}

// requestSummary makes the indexer update the stored summary of a thread after this rebuild.
func (r *rebuild) requestSummary(thread event.ThreadID, fromFirstRun bool) {
	if r.threads == nil {
		r.threads = make(map[event.ThreadID]bool)
	}
	r.threads[thread] = r.threads[thread] || fromFirstRun
}

// addFromEvents computes the row and the words of a run.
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

// addFromPack copies the row of a run from the catalog of its pack. It does not read the run itself if that catalog is
// missing. That would be one request for each run, and the leader will soon have written the catalog.
func (r *rebuild) addFromPack(ctx context.Context, b *index.Builder, run *foundRun) error {
	cat, row, err := r.packRow(ctx, run)
	if err != nil {
		return err
	}
	if cat == nil {
		return errSkipped
	}
	return b.Copy(cat.Catalog, row, true)
}
