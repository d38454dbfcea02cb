package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/internal/sleep"
)

// A pack is an object in the bucket with the events of ended runs. Its catalog (here also "index") is its file of the search index,
// and its tables are Parquet files for SQL. In this file, the leader writes the catalogs that are missing or damaged.
//
// The key of a catalog has a format version, and the keys of tables have none. So the leader also writes the tables again
// whenever a catalog is missing, and an upgrade corrects both.

// unindexedPacks are the packs whose catalogs the leader must check. A listing of the bucket (orphan_objects.go) and reports of
// nodes (rpc.go) add to them, too.
type unindexedPacks struct {
	added chan struct{} // capacity 1

	mu  sync.Mutex
	ids map[command.PackID]bool
}

func (u *unindexedPacks) add(id command.PackID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ids[id] = true
	signal(u.added)
}

// drain removes all packs and returns them, the newest first.
func (u *unindexedPacks) drain() []command.PackID {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer clear(u.ids)
	return slices.SortedFunc(maps.Keys(u.ids), func(a, b command.PackID) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Number, a.Number))
	})
}

// indexRest is the pause after a catalog was written, as a multiple of the time that it took. So indexing takes about a tenth of
// the time. There is no pause while the cluster is idle.
const indexRest = 9

// packIndexer has its own goroutine in the leader's [session]. After an upgrade, all catalogs can be missing, and that work must not
// delay the maintenance that erases deleted content.
type packIndexer struct{ *session }

// run works until ctx ends.
func (s packIndexer) run(ctx context.Context) {
	retry := s.backoff(maxMaintenancePause)
	for ctx.Err() == nil {
		failure := s.indexQueued(ctx)
		again := retry.After(failure) // nil resets the backoff
		if failure != nil && ctx.Err() == nil {
			s.logger.Warn("a pack gets no search index yet, so searches read its runs", "error", failure)
			s.pauseUntil(ctx, again)
		}
		select {
		case <-s.unindexed.added:
		case <-ctx.Done():
		}
	}
}

// errPackUnread says that the bucket responds, but does not give one pack.
var errPackUnread = errors.New("the pack cannot be read")

// indexQueued indexes the packs in s.unindexed. It puts those back that it has not finished, and returns the last error.
func (s packIndexer) indexQueued(ctx context.Context) (failure error) {
	for _, id := range s.unindexed.drain() {
		began, applied := time.Now(), s.State.Applied()
		// errPackUnread concerns only one pack. Any other error would be repeated for each pack.
		if failure != nil && !errors.Is(failure, errPackUnread) {
			s.unindexed.add(id)
			continue
		}
		if err := s.indexPack(ctx, id); err != nil {
			failure = err
			s.unindexed.add(id)
			continue
		}
		clusterIsIdle := s.State.Applied() == applied
		if !clusterIsIdle {
			sleep.For(ctx, min(indexRest*time.Since(began), time.Minute))
		}
	}
	return failure
}

// indexPack writes the tables and the catalog of a pack, unless it has an intact catalog.
func (s packIndexer) indexPack(ctx context.Context, id command.PackID) error {
	// The lock s.writing keeps this apart from the upload of a pack, and from the comparison with a listing of the bucket.
	return s.writing.do(ctx, func() error {
		pack, err := s.State.Pack(id)
		// No catalog is written for a pack that has no runs any more (RetiredAt), that is in another cluster's folder, or that is
		// damaged.
		if pack == nil || pack.RetiredAt != 0 || s.inherited(pack) || s.isDamaged(id) {
			return err
		}
		if cat, err := s.reader.readIndex(ctx, id); cat != nil || err != nil {
			return err
		}
		switch err := s.writeDerived(ctx, pack); {
		case errors.Is(err, event.ErrArchiveDamaged):
			s.markDamaged(id)
			return nil
		case errors.Is(err, event.ErrArchiveUnavailable):
			return errors.Join(errPackUnread, err)
		default:
			return err
		}
	})
}

// writeDerived writes the tables and the catalog of a pack. The catalog comes last, because its existence says that the tables
// are up to date.
func (s packIndexer) writeDerived(ctx context.Context, pack *fsm.Pack) error {
	catalog, rows, err := s.buildIndex(ctx, pack)
	if err != nil {
		return err
	}
	// Reading the pack takes time, so check that this node is still the leader and owns the folder.
	if err := s.mayWrite(ctx); err != nil {
		return err
	}
	if err := s.writeTables(ctx, pack, rows, nil); err != nil {
		return err
	}
	return s.putIndex(ctx, pack.ID, catalog)
}

// buildIndex reads the runs of a committed pack, and returns its catalog and the rows of its tables. If one of the runs is
// deleted later, the pack is rewritten.
func (s packIndexer) buildIndex(ctx context.Context, pack *fsm.Pack) (*index.Builder, *packRows, error) {
	runs, err := s.State.PackRuns(ctx, pack.ID)
	if err != nil {
		return nil, nil, err
	}
	// A pack writer fills the catalog and the rows from the runs that are added to it. The pack that it writes is not needed.
	catalog, w := newCatalog(), s.State.NewPackWriter(io.Discard)
	rows := s.collectRows(w)
	w.Index(catalog)
	ctx = s.withPackIfSmall(ctx, pack) // one download then serves all runs, unless the pack is very large
	for _, run := range runs {
		if err := w.Add(ctx, run.SID); err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return nil, nil, err
		}
	}
	return catalog, rows, nil
}

// newCatalog returns a builder that never pauses: the function with which a caller could throttle it does nothing.
func newCatalog() *index.Builder { return index.NewBuilder(func() error { return nil }) }

// putDraftedIndex writes the catalog of a pack that was just committed. d is the pack as it was built before its upload, with
// its catalog. If the write fails, or a run has changed since the draft, the [packIndexer] does it.
func (s *session) putDraftedIndex(ctx context.Context, id command.PackID, d *draft) {
	// The draft's catalog is right if the pack's runs are still as they were when the draft read them (d.rows.runs).
	runs, err := s.State.PackRuns(ctx, id)
	runs = slices.DeleteFunc(runs, func(r fsm.ArchiveRun) bool { return r.Deleted })
	if err == nil && slices.Equal(runs, d.rows.runs) && s.putIndex(ctx, id, d.catalog) == nil {
		return
	}
	s.unindexed.add(id)
}

func (s *session) putIndex(ctx context.Context, id command.PackID, catalog *index.Builder) error {
	data, err := catalog.Finish()
	if err != nil {
		return err
	}
	return s.folder.Put(ctx, index.Key(id), bytes.NewReader(data))
}
