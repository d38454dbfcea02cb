package search

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How a scan (a search, a statistic or the indexer) reads runs that are only in the archive. Such a run is in a pack, which is an
// object with many runs. Beside each pack, the archive has a catalog of the search index, with a row for each of its runs. One
// request for that catalog saves a request for each run, so a scan prefers it. A scan also limits its requests.

// IndexSource reads the catalogs of the index that the archive has beside its packs.
type IndexSource interface {
	// ReadIndex returns the catalog of a pack, or nil if it is missing or damaged. An error says that the archive does not
	// respond. It must limit its time.
	ReadIndex(ctx context.Context, id command.PackID) (*index.Catalog, error)
}

// A scan returns its results in pages. When a page has made pageRequests requests to the archive, it ends at the next place
// where it can. Until then, it makes all requests that its result needs, so it skips no run of a healthy archive. Only optional
// runs are no longer read after maxRequests.
const (
	pageRequests = 64
	maxRequests  = 256
)

// maxPackCatalogBytes limits the size of the packs' catalogs that a scan keeps, beside the one that it has read last.
const maxPackCatalogBytes = 16 << 20

// errSkipped says that a scan has skipped a run, because the run cannot be read from the archive.
var errSkipped = errors.New("fsm: the archive does not give the run")

// archiveScan is the part of a [scan] that deals with the archive.
type archiveScan struct {
	requests int
	down     bool // a request has failed, so the scan makes no more

	packs map[command.PackID]*scannedCatalog // the catalogs that were read; nil for a pack without one
	bytes int64                              // the size of these catalogs
	last  *scannedCatalog                    // the catalog of the last run, which probably has the next run, too
}

// spent reports whether the page must end.
func (a *archiveScan) spent() bool { return a.requests >= pageRequests }

// spend counts the requests for a run, and reports whether they may be made.
func (a *archiveScan) spend(r *foundRun, requests int) bool {
	if a.down || r.isOptional && a.requests >= maxRequests {
		return false
	}
	a.requests += requests
	return true
}

// classify converts the error of a read. A run that was deleted meanwhile is no error, and one that the archive does not give is
// skipped. If the archive is down, the scan makes no further request.
func (a *archiveScan) classify(err error) error {
	switch {
	case errors.Is(err, state.ErrDeletedMeanwhile):
		return nil
	case errors.Is(err, event.ErrArchiveUnavailable):
		a.down = true
		return errSkipped
	case errors.Is(err, event.ErrArchiveDamaged):
		return errSkipped
	}
	return err
}

// packRow returns the row of a run in the catalog of its pack. cat is nil if there is no such row. If this node has the run's
// events, packRow makes no request, and looks only in the catalog that it has used last.
func (sc *scan) packRow(ctx context.Context, r *foundRun) (cat *scannedCatalog, row int, err error) {
	a := &sc.archive
	if row, ok := rowInPack(a.last, r); ok {
		return a.last, row, nil
	}
	pointer, err := pointerWithoutCopy(sc.finder.state, r)
	if pointer == nil {
		return nil, 0, err
	}
	cat, known := a.packs[pointer.Pack]
	if !known && sc.finder.settings.Indexes != nil && a.spend(r, 1) {
		if cat, err = sc.readPackCatalog(ctx, pointer.Pack); err != nil {
			return nil, 0, err
		}
	}
	if row, ok := rowInPack(cat, r); ok {
		a.last = cat
		return cat, row, nil
	}
	return nil, 0, nil
}

// rowInPack returns the row of a run. cat can be nil.
func rowInPack(cat *scannedCatalog, r *foundRun) (int, bool) {
	switch {
	case cat == nil:
		return 0, false
	// This node's index has no row for the run, so the scan has reached it through its head.
	case r.cat == nil:
		return findRow(cat.Catalog, r.head.Run)
	}
	// The scan may not have read the run's head. So the pack's row is compared with this node's row, by the hash of the records.
	row, ok := cat.Find(event.SID(r.sid))
	return row, ok && cat.Row(row).Chain == r.cat.Row(r.row).Chain
}

// pointerWithoutCopy returns a run's pointer if only the archive has its events.
func pointerWithoutCopy(s *state.State, r *foundRun) (p *stored.Pointer, err error) {
	var v *stored.View
	err = s.Locked(func() error {
		if s.Archive.Used && r.status != event.StatusRunning {
			v = s.View()
		}
		return nil
	})
	if v == nil {
		return nil, err
	}
	defer v.Close()
	return stored.PointerWithoutCopy(v.Txn, r.sid)
}

// readPackCatalog returns nil if the catalog cannot be read from the archive.
func (sc *scan) readPackCatalog(ctx context.Context, id command.PackID) (cat *scannedCatalog, err error) {
	a := &sc.archive
	var st *stored.Store
	if err := sc.finder.state.Locked(func() error { st = sc.finder.state.Store; return nil }); err != nil {
		return nil, err
	}
	// The scan can hold the store open. So the request must end when the store is about to close.
	reading, stop := state.UntilClosing(ctx, st)
	read, err := sc.finder.settings.Indexes.ReadIndex(reading, id)
	stop()
	if a.down = err != nil; a.down {
		return nil, ctx.Err()
	}
	if a.packs == nil || a.bytes > maxPackCatalogBytes {
		a.packs, a.bytes = make(map[command.PackID]*scannedCatalog), 0
	}
	if read != nil {
		cat, a.bytes = &scannedCatalog{Catalog: read}, a.bytes+read.Size()
	}
	a.packs[id] = cat
	return cat, nil
}
