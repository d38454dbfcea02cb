package search

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/sleep"
)

// Indexer keeps the node's index up to date, in rounds. The index divides all runs into ranges, the slots. A slot has at most one
// catalog, which is a file with a row and the words for each ended run. A round has three phases: update gives rows to ended
// runs, merge joins small catalogs, and strip drops the words of archived runs if the index is too large. The indexer also stores
// the summaries of threads (their sums), and erases deleted runs from the index.
type Indexer struct {
	finder   *Finder
	throttle *throttle // limits the CPU time of the rounds

	writing   chan struct{} // has an element while slots are rebuilt
	nextStrip time.Time
	stop      context.CancelFunc
	running   sync.WaitGroup
}

// NewIndexer returns the indexer for the index that f uses.
func NewIndexer(f *Finder) *Indexer {
	return &Indexer{finder: f, throttle: newThrottle(f.throttle.applied, indexShare), writing: make(chan struct{}, 1), stop: func() {}}
}

// Start begins the rounds, if the settings want them.
func (x *Indexer) Start() {
	if x.finder.settings.IndexEvery <= 0 {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	x.stop = stop
	x.running.Go(func() {
		for pause := x.finder.settings.IndexEvery; ctx.Err() == nil; sleep.For(ctx, pause) {
			// A damaged catalog is no reason to back off. The index has dropped it, and the next round builds it again.
			if err := x.finder.state.StopIfDamaged(x.Round(ctx)); err == nil || errors.Is(err, index.ErrDamaged) {
				pause = x.finder.settings.IndexEvery
			} else if ctx.Err() == nil {
				pause = min(2*pause, maxIndexPause)
				x.finder.settings.Logger.Warn("the index cannot be updated, so searches read more runs", "error", err)
			}
		}
	})
}

// maxIndexPause limits the pauses after failures, which double.
const maxIndexPause = 15 * time.Minute

// Close ends the rounds, and waits for the current one.
func (x *Indexer) Close() {
	x.stop()
	x.running.Wait()
}

// Round updates the index once. Only one round can run at a time.
func (x *Indexer) Round(ctx context.Context) error {
	// p is the round's pace: the work calls it between its steps, and it rests when the round has used its share of the CPU.
	p := x.throttle.begin()
	defer p.end()
	for _, work := range []func(context.Context, *pace) error{x.update, x.merge, x.strip} {
		if err := work(ctx, p); err != nil {
			return err
		}
	}
	return x.finder.sums.store(ctx, x.finder.state.Tasks)
}

// exclusively calls f while nothing else rebuilds slots.
func (x *Indexer) exclusively(ctx context.Context, f func() error) error {
	select {
	case x.writing <- struct{}{}:
		defer func() { <-x.writing }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// update checks the slots that have changed, the oldest first. It does not follow the runs that are created meanwhile.
func (x *Indexer) update(ctx context.Context, p *pace) error {
	dir := x.finder.index
	// Slots are ranges of the internal ids of runs (SIDs). after is the last id that this round has handled.
	for after, more := (event.SID{}), true; more && after != index.End; {
		if x.finder.settings.SpareDisk != nil && x.finder.settings.SpareDisk() < 2*fullCatalogBytes {
			return nil // the index must not fill the disk. The node warns about its disk elsewhere
		}
		r := x.newRebuild(p)
		err := x.exclusively(ctx, func() (err error) {
			slot := dir.At(nextSID(after))
			after, err = r.update(ctx, slot)
			// The round ends with the last slot, unless that slot had more runs than one catalog could take.
			more = slot.Last != index.End || r.full
			return err
		})
		if err == nil {
			err = x.sumThreads(ctx, r)
		}
		if err == nil && r.full {
			err = x.strip(ctx, p) // a long backlog must not fill the disk
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sumThreads updates the stored summaries of the threads whose runs were added by a rebuild.
func (x *Indexer) sumThreads(ctx context.Context, r *rebuild) error {
	if len(r.threads) == 0 {
		return nil
	}
	// fromStart says that the summary must be computed from the thread's first run.
	for thread, fromStart := range r.threads {
		if _, err := r.sumThread(ctx, thread, fromStart); err != nil {
			return err
		}
	}
	return x.finder.sums.store(ctx, x.finder.state.Tasks)
}

// merge joins two neighbouring slots if the older one has at most twice as many runs as the newer one, and repeats that. So old
// slots grow geometrically, and a run is copied only a few times.
func (x *Indexer) merge(ctx context.Context, p *pace) error {
	dir := x.finder.index
	for i := 0; i+2 < len(dir.Slots()); i++ { // the last slot stays without a catalog
		err := x.exclusively(ctx, func() error {
			slots := dir.Slots()
			if i+2 >= len(slots) || !mergeable(slots[i], slots[i+1]) {
				return nil
			}
			_, err := x.newRebuild(p).replace(ctx, slots[i:i+2])
			if len(dir.Slots()) < len(slots) {
				// The merged slot may now be mergeable with the one before it. With the loop's i++, this goes back by one slot.
				i = max(-1, i-2)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mergeable reports whether two neighbouring slots should be joined. Together they must fit well into one catalog, and neither
// may have runs that could not be read from the archive.
func mergeable(older, newer *indexSlot) bool {
	a, b := &older.Notes, &newer.Notes
	return a.runs <= 2*b.runs && a.runs+b.runs <= index.MaxRows && a.unread+b.unread == 0 && older.Size()+newer.Size() <= fullCatalogBytes*3/4
}

// If nothing can be stripped, looking for it is wasted work. So strip stops looking after fruitlessLookups runs without a find.
// If the index is still too large then, strip rests for stripPauses rounds.
const (
	fruitlessLookups = 2 * index.MaxRows
	stripPauses      = 12
)

// strip drops the words of runs that only the archive has, the oldest first, until the index has its allowed size.
func (x *Indexer) strip(ctx context.Context, p *pace) error {
	dir := x.finder.index
	excess, lookups := IndexBytes(dir)-x.finder.settings.IndexBytes, 0
	if excess <= 0 || time.Now().Before(x.nextStrip) {
		return nil
	}
	for _, slot := range dir.Slots() {
		if excess <= 0 {
			return nil
		}
		// Skip a slot that is known to have no words left, and all slots after too many lookups without a find. known is the
		// result of the last check of the slot's rows, and listed counts the runs whose words its catalog has.
		if known := slot.Notes.rowValidity.Load(); known != nil && known.listed == 0 || lookups >= fruitlessLookups {
			continue
		}
		r := x.newRebuild(p)
		err := x.exclusively(ctx, func() (err error) {
			if r.stripped, err = r.archivedWithWords(slot, &lookups); len(r.stripped) > 0 && err == nil {
				_, err = r.replace(ctx, []*indexSlot{slot})
				excess, lookups = IndexBytes(dir)-x.finder.settings.IndexBytes, 0
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	x.nextStrip = time.Now().Add(stripPauses * x.finder.settings.IndexEvery)
	return nil
}

// archivedWithWords returns the runs of a slot that only the archive has, and whose words the catalog has.
func (r *rebuild) archivedWithWords(slot *indexSlot, lookups *int) (map[stored.StreamID]bool, error) {
	cat, archived := r.catalogOf(slot), make(map[stored.StreamID]bool)
	for i := 0; cat != nil && i < cat.Len(); i++ {
		if row := cat.Row(i); row.Listing == index.Listed { // the catalog has the run's words
			*lookups++
			// pointer says where the run is in the archive. It is nil unless the archive has the only copy of the events.
			pointer, err := pointerWithoutCopy(r.finder.state, &foundRun{sid: stored.StreamID(row.SID)})
			if err != nil {
				return nil, err
			}
			if pointer != nil {
				archived[stored.StreamID(row.SID)] = true
			}
		}
	}
	return archived, nil
}

// Erase returns nil when no file of the index has anything of the runs that were deleted before the call.
func (x *Indexer) Erase(ctx context.Context) error {
	dir, p := x.finder.index, x.finder.throttle.begin()
	defer p.end()
	return x.exclusively(ctx, func() error {
		for _, slot := range dir.Slots() {
			if slot.Size() == 0 {
				continue
			}
			err := x.newRebuild(p).erase(ctx, slot)
			if ctx.Err() != nil || errors.Is(err, stored.ErrDamaged) || errors.Is(err, state.ErrClosed) {
				return errors.Join(ctx.Err(), err)
			}
			// The catalog could not be rebuilt, for example because the disk is full. Dropping it erases the runs, too, and a later
			// round builds it again.
			if err != nil {
				dir.Replace([]*indexSlot{slot}, []*indexSlot{{After: slot.After, Last: slot.Last}})
			}
		}
		// Sweep removes the files that belong to no slot any more.
		return dir.Sweep()
	})
}
