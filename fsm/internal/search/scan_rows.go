package search

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A search scans many runs. This file goes through them, reads their counts and their events, and decides when a page is over.
//
// The index divides all runs into ranges of stream ids, the slots. A slot has at most one catalog, which is a file with a row for
// each ended run. A row is much cheaper to read than the run's head in the state. But open runs have no rows, and a row can
// belong to a run that was deleted.

// scan is the access of one request, or of the indexer, to many runs. It prefers the index. Whatever the index lacks or
// cannot read, the scan takes from the events. Only one goroutine can use it.
type scan struct {
	finder   *Finder
	pace     *pace                          // its step method pauses the scan, so that it leaves processor time to writes
	catalogs map[*indexSlot]*scannedCatalog // nil: it cannot be read
	archive  archiveScan                    // limits the scan's requests to the archive, and caches catalogs from there
	counts   projection.CountsDecoder
}

// scannedCatalog is a catalog that a scan has opened.
type scannedCatalog struct {
	*index.Catalog
	candidates index.Set // of a search; nil before the lookup
}

// maxScannedCatalogs limits the catalogs of the node whose rows a scan keeps in memory.
const maxScannedCatalogs = 16

// newScan begins a scan. pace can be nil.
func (f *Finder) newScan(pace *pace) *scan { return &scan{finder: f, pace: pace} }

// catalogOf returns the catalog of a slot, or nil if there is none that can be read.
func (sc *scan) catalogOf(slot *indexSlot) *scannedCatalog {
	cat, known := sc.catalogs[slot]
	if known || slot.Size() == 0 {
		return cat
	}
	if opened, err := sc.finder.index.Open(slot); err == nil {
		cat = &scannedCatalog{Catalog: opened}
	}
	// A full cache is simply emptied.
	if sc.catalogs == nil || len(sc.catalogs) == maxScannedCatalogs {
		sc.catalogs = make(map[*indexSlot]*scannedCatalog)
	}
	sc.catalogs[slot] = cat
	return cat
}

// foundRun is a run that a scan has reached, through its row or through its head.
type foundRun struct {
	sid       stored.StreamID
	idHash    uint64
	startedAt event.Time
	status    event.Status
	imported  bool            // set only if the run was reached through its row: see isImported
	head      read.ListedRun  // its Run is nil until [scan.readHead]
	cat       *scannedCatalog // nil: the node has no row for the run
	row       int
	// isOptional says that a page is still complete without the run, which only helps to leave out repeated hits.
	isOptional bool
}

func (r *foundRun) isImported() bool {
	if r.head.Run == nil {
		return r.imported
	}
	_, imported := event.ImportOf(r.head.Metadata)
	return imported
}

// found returns a listed run with its row.
func (sc *scan) found(r read.ListedRun) *foundRun {
	f := &foundRun{sid: r.SID, idHash: read.IDHash(r.ID), startedAt: r.StartedAt, status: r.Status, head: r}
	if !r.Ended() {
		return f
	}
	if cat := sc.catalogOf(sc.finder.index.At(event.SID(r.SID))); cat != nil {
		if row, ok := findRow(cat.Catalog, r.Run); ok {
			f.cat, f.row = cat, row
		}
	}
	return f
}

// readHead sets r.head. It returns false if the run was deleted a moment ago.
func (sc *scan) readHead(r *foundRun) (exists bool, err error) {
	if r.head.Run == nil {
		r.head, err = read.ListedBySID(sc.finder.state, r.sid)
	}
	return r.head.Run != nil, err
}

// readHeadPaced is readHead for a scan that needs the heads of many runs.
func (sc *scan) readHeadPaced(ctx context.Context, r *foundRun) (exists bool, err error) {
	if err := sc.pace.step(ctx); err != nil {
		return false, err
	}
	return sc.readHead(r)
}

// foundSequence is a sequence of runs. Each is valid until the next one. It ends after an error.
type foundSequence = iter.Seq2[*foundRun, error]

// runs returns the runs that the caller may read and that pass the filter, from the cursor after on, the newest first. These are
// the runs of [readableRuns], with their rows. If no run is left out because of its ids or its metadata, it reads the rows
// instead of the heads, which is many times faster.
func (sc *scan) runs(ctx context.Context, may *event.Readable, f *event.RunFilter, after stored.StreamID) foundSequence {
	return func(yield func(*foundRun, error) bool) {
		w := rowWalk{scan: sc, may: may, filter: f, yield: yield}
		if !walksRows(may, f) {
			w.heads(ctx, after, event.SID{})
			return
		}
		// Go through the slots from the newest run to the oldest. last is the highest stream id that is still to be visited. A zero
		// cursor means the beginning, and previousSID turns it into the highest id of all.
		for last := previousSID(event.SID(after)); last != (event.SID{}); {
			slot := sc.finder.index.At(last)
			if !w.slot(ctx, slot, last) {
				return
			}
			// A slot's range begins behind After, so that id is the highest one of the next older slot.
			last = slot.After
		}
	}
}

// walksRows reports whether [scan.runs] can go through the rows of the index.
func walksRows(may *event.Readable, f *event.RunFilter) bool {
	mayReadAll := slices.Contains(may.Prefixes, "")
	filtersByID := f.Prefix != "" || f.ThreadPrefix != "" || f.ThreadID != ""
	filtersByLabel := f.Agent != "" || !f.Metadata.IsZero()
	return mayReadAll && !filtersByID && !filtersByLabel && f.Status != event.StatusRunning
}

// rowWalk is the state of [scan.runs]. Its methods return false if the sequence has ended.
type rowWalk struct {
	*scan
	may    *event.Readable
	filter *event.RunFilter
	yield  func(*foundRun, error) bool
}

// heads yields the runs from the state that are older than the cursor after and newer than end, the newest first.
func (w *rowWalk) heads(ctx context.Context, after stored.StreamID, end event.SID) bool {
	for r, err := range readableRuns(ctx, w.finder.state, w.may, w.filter, after) {
		if err == nil {
			err = w.pace.step(ctx)
		}
		switch {
		case err != nil:
			return w.fail(err)
		case index.Compare(event.SID(r.SID), end) <= 0:
			return true
		case !w.yield(w.found(r), nil):
			return false
		}
	}
	return true
}

func (w *rowWalk) fail(err error) bool {
	w.yield(nil, err)
	return false
}

// slot yields the runs of a slot up to the stream id last, the newest first. It merges the valid (live) rows of the catalog with
// the runs that have no row.
func (w *rowWalk) slot(ctx context.Context, slot *indexSlot, last event.SID) bool {
	cat := w.catalogOf(slot)
	if cat == nil {
		return w.heads(ctx, stored.StreamID(nextSID(last)), slot.After)
	}
	defer delete(w.catalogs, slot) // frees the catalog, whose details (the counts of its runs) can be large
	validity, err := rowValidityOf(ctx, w.finder.state, slot, cat.Catalog, w.pace)
	if err == nil {
		err = w.pace.step(ctx)
	}
	if err != nil {
		return w.fail(err)
	}
	// validity has compared the catalog with the state. unindexed are the slot's runs without a valid row, such as open ones.
	unindexed, r := validity.unindexed, new(foundRun)
	for i := cat.Len() - 1; i >= 0; i-- {
		row := cat.Row(i)
		if !validity.live.Has(i) || index.Compare(row.SID, last) > 0 {
			continue
		}
		if len(unindexed) > 0 && !w.yieldUnindexed(ctx, &unindexed, row.SID, last) {
			return false
		}
		*r = foundRun{
			sid: stored.StreamID(row.SID), idHash: row.IDHash, startedAt: row.StartedAt, imported: validity.imported.Has(i),
			// The modulo keeps an unknown status number from causing a panic.
			status: stored.Statuses[int(row.Status)%len(stored.Statuses)], cat: cat, row: i,
		}
		if w.selects(r) && !w.yield(r, nil) {
			return false
		}
	}
	return w.yieldUnindexed(ctx, &unindexed, slot.After, last)
}

// yieldUnindexed yields the runs of list that are in the range (after, last]. list has the runs without a row, the oldest first.
// All runs that are newer than after are removed from it.
func (w *rowWalk) yieldUnindexed(ctx context.Context, list *[]stored.StreamID, after, last event.SID) bool {
	for n := len(*list); n > 0 && index.Compare(event.SID((*list)[n-1]), after) > 0; n-- {
		sid := (*list)[n-1]
		if *list = (*list)[:n-1]; index.Compare(event.SID(sid), last) > 0 {
			continue
		}
		head, err := read.ListedBySID(w.finder.state, sid)
		if err == nil {
			err = w.pace.step(ctx)
		}
		if err != nil {
			return w.fail(err)
		}
		if head.Run == nil {
			continue
		}
		if r := w.found(head); w.selects(r) && !w.yield(r, nil) {
			return false
		}
	}
	return true
}

func (w *rowWalk) selects(r *foundRun) bool {
	return w.filter.Status == "" || w.filter.Status == r.status
}

// tally returns the counts of a run, such as its tokens and tool calls, and its thread. The tally has no titles. Both results are
// valid until the next call. The tally is nil if the run was deleted. The error is errSkipped if the run cannot be read from the
// archive.
func (sc *scan) tally(ctx context.Context, r *foundRun) (t *projection.Tally, thread []byte, err error) {
	// Try the row in this node's index, then the row in the catalog of the run's pack in the archive, and only then the events.
	cat, row := r.cat, r.row
	if cat == nil {
		if cat, row, err = sc.packRow(ctx, r); err != nil {
			return nil, nil, err
		}
	}
	if cat != nil {
		if detail, err := cat.Detail(row); err == nil {
			if t, err := sc.counts.Decode(detail.Counts); err == nil {
				return t, detail.Thread, nil
			}
		}
	}
	err = sc.read(ctx, r, func(read *state.RunRead) (err error) {
		t, err = sc.finder.tallies.tally(ctx, read, sc.pace, false)
		thread = []byte(read.Run.Thread)
		return err
	})
	return t, thread, err
}

// A scan needs several times the size of a run as memory. So only few scans read large runs at the same time.
const (
	largeRunBytes = 4 << 20
	maxLargeRuns  = 4
)

// read calls f with a run, unless it was deleted. The error is errSkipped if the run cannot be read from the archive.
func (sc *scan) read(ctx context.Context, r *foundRun, f func(*state.RunRead) error) error {
	if exists, err := sc.readHead(r); !exists {
		return err
	}
	if r.head.Bytes > largeRunBytes {
		select {
		case sc.finder.largeRuns <- struct{}{}:
			defer func() { <-sc.finder.largeRuns }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	read, err := r.head.Read(sc.finder.state)
	if read == nil {
		return err
	}
	defer read.Close()
	archived, err := read.Locate()
	// Each block of an archived run costs one request. The run is skipped if the scan may make no more requests.
	if archived && !sc.archive.spend(r, len(read.Pointer.Blocks)) {
		return errSkipped
	}
	if err == nil {
		// classify ignores that the run was deleted meanwhile, and turns a failure of the archive into errSkipped.
		err = sc.archive.classify(f(read))
	}
	if err != nil {
		return err
	}
	return sc.pace.step(ctx)
}

// pageLimit says when a request has used its time, or its requests to the archive.
type pageLimit struct {
	scan     *scan
	deadline time.Time
	work     int // rows since the clock was last read
	over     bool
}

// rowsPerClockRead is after how many rows the deadline is checked, because reading the clock costs more than a row. After a run
// whose head was read, it is always checked.
const rowsPerClockRead = 64

// count records that the request is done with a run.
func (l *pageLimit) count(r *foundRun) {
	if l.work++; r.head.Run != nil || l.work == rowsPerClockRead {
		l.work, l.over = 0, time.Now().After(l.deadline)
	}
}

// reached reports whether the page must end. It is false before the first run, so that each page makes progress.
func (l *pageLimit) reached() bool { return l.over || l.scan.archive.spent() }
