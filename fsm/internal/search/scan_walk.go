package search

import (
	"context"
	"iter"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
)

// How a scan goes through the runs of a filter, in the order of the log. It takes the rows of the index where it can, and
// otherwise the heads.

// foundSequence is a sequence of runs. Each is valid until the next one. It ends after an error.
type foundSequence = iter.Seq2[*foundRun, error]

// runs returns the runs that the caller may read and that pass the filter, from the cursor after on, the newest first. These are
// the runs of [readableRuns], with their rows. If no run is left out because of its ids or its metadata, it reads the rows
// instead of the heads, which is many times faster.
func (sc *scan) runs(ctx context.Context, may *reads.Readable, f *event.RunFilter, after stored.StreamID) foundSequence {
	return sc.siftedRuns(ctx, may, f, nil, after)
}

// siftedRuns is [scan.runs] without most of the runs that cannot pass inherited, which can be nil.
func (sc *scan) siftedRuns(ctx context.Context, may *reads.Readable, f *event.RunFilter, inherited *inheritedFilter, after stored.StreamID) foundSequence {
	return func(yield func(*foundRun, error) bool) {
		w := rowWalk{scan: sc, may: may, filter: f, takesAllIDs: takesAllIDs(may, f), yield: yield}
		// The state has short lists of the runs of a thread, of a label, and of the open ones.
		hasList := f.ThreadID != "" || f.Agent != "" || !f.Metadata.IsZero() || f.Status == event.StatusRunning
		if hasList || !w.takesAllIDs && inherited == nil {
			w.heads(ctx, after, event.SID{})
			return
		}
		// Of the runs that were created after the period, only a few can match. The state has a list of them, too.
		border, err := untilCursor(sc.finder.state, f.Until)
		if err != nil {
			w.fail(err)
			return
		}
		if border != (stored.StreamID{}) && (after == stored.StreamID{} || index.Compare(event.SID(border), event.SID(after)) < 0) {
			if !w.heads(ctx, after, previousSID(event.SID(border))) {
				return
			}
			after = border
		}
		if inherited != nil {
			w.sieve = newSieve(sc.finder.state, inherited, after)
			defer w.sieve.close()
		}
		w.rows(ctx, after)
	}
}

// takesAllIDs reports whether no run is left out because of its id or its thread.
func takesAllIDs(may *reads.Readable, f *event.RunFilter) bool {
	return slices.Contains(may.Prefixes, "") && f.Prefix == "" && f.ThreadPrefix == "" && f.ThreadID == ""
}

// rowWalk is the state of [scan.runs]. Its methods return false if the sequence has ended.
type rowWalk struct {
	*scan
	may         *reads.Readable
	filter      *event.RunFilter
	takesAllIDs bool
	sieve       sieve // can be nil
	yield       func(*foundRun, error) bool
}

// rows yields the runs after a cursor, slot by slot.
func (w *rowWalk) rows(ctx context.Context, after stored.StreamID) bool {
	// A common value would let through many runs of other tenants. Their heads can cost more than all those with the prefix.
	if !w.takesAllIDs {
		if isFine, err := w.sieve.isFine(); err != nil {
			return w.fail(err)
		} else if !isFine {
			return w.heads(ctx, after, event.SID{})
		}
	}
	// last is the highest stream id that is still to be visited. A zero cursor means the beginning, and previousSID turns it into the
	// highest id of all.
	for last := previousSID(event.SID(after)); last != (event.SID{}); {
		slot := w.finder.index.At(last)
		if !w.slot(ctx, slot, last) {
			return false
		}
		// A slot's range begins behind After, so that id is the highest one of the next older slot.
		last = slot.After
	}
	return true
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
	defer func() { delete(w.catalogs, slot) }() // frees the catalog, whose details (the counts of its runs) can be large
	validity, rows, err := w.wantedRows(ctx, slot)
	if err == nil {
		err = w.pace.step(ctx)
	}
	if err != nil {
		return w.fail(err)
	}
	cat, isTried := w.catalogs[slot]
	if !isTried && rows != nil {
		cat, isTried = w.catalogOf(slot), true
	}
	if validity == nil || isTried && cat == nil {
		return w.heads(ctx, stored.StreamID(nextSID(last)), slot.After)
	}
	// validity has compared the catalog with the state. unindexed are the slot's runs without a valid row, such as open ones.
	unindexed, r := validity.unindexed, new(foundRun)
	for i := range rows.Backward() {
		if !validity.live.Has(i) {
			continue
		}
		var recorded event.RecordedTimes
		if validity.recorded != nil {
			recorded = validity.recorded[i]
		}
		if r.setToRow(cat, i, recorded, validity.imported.Has(i)); index.Compare(event.SID(r.sid), last) > 0 {
			continue
		}
		if len(unindexed) > 0 && !w.yieldUnindexed(ctx, &unindexed, event.SID(r.sid), last) || !w.offer(ctx, r) {
			return false
		}
	}
	isLastSlot := validity.firstLoggedAt != 0 && w.isBeforePeriod(validity.firstLoggedAt)
	return w.yieldUnindexed(ctx, &unindexed, slot.After, last) && !isLastSlot
}

// wantedRows returns the rows of a slot that can match, which is nil for none. validity is nil if the catalog cannot be read.
func (w *rowWalk) wantedRows(ctx context.Context, slot *indexSlot) (validity *rowValidity, rows index.Set, err error) {
	validity = knownValidity(slot)
	isKnown := validity != nil
	if !isKnown {
		cat := w.catalogOf(slot)
		if cat == nil {
			return nil, nil, nil
		}
		if validity, err = rowValidityOf(ctx, w.finder.state, slot, cat.Catalog, w.pace); err != nil {
			return nil, nil, err
		}
	}
	// That comparison takes long, and a page can end only at a run. So the sieve is not used after it.
	if w.sieve == nil || !isKnown && w.takesAllIDs {
		return validity, validity.live, nil
	}
	rows, err = w.sieve.rows(slot, &validity.origins, func(sid event.SID) (int, bool) {
		if cat := w.catalogOf(slot); cat != nil {
			return cat.Find(sid)
		}
		return 0, false
	})
	return validity, rows, err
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
		if head.Run != nil && !w.offer(ctx, w.found(head)) {
			return false
		}
	}
	return true
}

// offer yields a run if it passes the filter.
func (w *rowWalk) offer(ctx context.Context, r *foundRun) bool {
	f := w.filter
	if f.Status != "" && f.Status != r.status || !reads.InPeriod(r.startedAt, f.Since, f.Until) {
		return !w.isBeforePeriod(r.loggedAt)
	}
	if !w.takesAllIDs {
		exists, err := w.readHeadPaced(ctx, r)
		if err != nil {
			return w.fail(err)
		}
		ids := event.RunQuery{Prefix: f.Prefix, ThreadPrefix: f.ThreadPrefix}
		if !exists || !readable(r.head, w.may) || !ids.HasPrefixes(r.head.ID, r.head.Thread) {
			return true
		}
	}
	return w.yield(r, nil)
}

// isBeforePeriod reports whether no run can match that is older than one with this start in the log. Log time never goes back, and
// a recorded start is even earlier.
func (w *rowWalk) isBeforePeriod(loggedAt event.Time) bool {
	return w.filter.Since != nil && loggedAt < *w.filter.Since
}
