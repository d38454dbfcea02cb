package search

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A search scans many runs. This file reads their counts and their events, and decides when a page is over.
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
	slot       *indexSlot // nil for the catalog of a pack
	candidates index.Set  // of a search; nil before the lookup
	tallied    int        // how many of its rows statistics have read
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
		cat = &scannedCatalog{Catalog: opened, slot: slot}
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
	startedAt event.Time // the recorded start, or else loggedAt
	loggedAt  event.Time // its start in the log
	recorded  event.RecordedTimes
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
	_, imported := imports.SourceOf(r.head.Metadata)
	return imported
}

// setToRow makes r the run of a valid row.
func (r *foundRun) setToRow(cat *scannedCatalog, i int, recorded event.RecordedTimes, imported bool) {
	row := cat.Row(i)
	*r = foundRun{
		sid: stored.StreamID(row.SID), idHash: row.IDHash, imported: imported,
		startedAt: recorded.Start(row.StartedAt), loggedAt: row.StartedAt, recorded: recorded,
		// The modulo keeps an unknown status number from causing a panic.
		status: stored.Statuses[int(row.Status)%len(stored.Statuses)], cat: cat, row: i,
	}
}

// duration returns the milliseconds of a run that has ended in the log at endedAt.
func (r *foundRun) duration(endedAt event.Time) (ms int64, isKnown bool) {
	return r.recorded.Duration(int64(endedAt - r.loggedAt))
}

// found returns a listed run with its row.
func (sc *scan) found(r read.ListedRun) *foundRun {
	f := &foundRun{sid: r.SID, idHash: read.IDHash(r.ID), status: r.Status, head: r}
	f.startedAt, f.loggedAt, f.recorded = r.Recorded.Start(r.StartedAt), r.StartedAt, r.Recorded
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
