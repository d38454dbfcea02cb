package read

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// The list of runs with filters. Runs are listed by their stream ids, which grow in order of creation. A list merges two sources:
//
//   - The runs that have changed since the last flush. They are copied from memory (the overlays).
//   - The runs in Badger. They come from the index that fits the query best, such as that of a thread or of a status. If the
//     candidates are few and known, such as the open runs, a list of their stream ids replaces the index.
//
// Both sources only give candidates. The function matches decides whether a run is listed.

// Runs lists runs in order of creation, the newest first if q does not say otherwise. A page shows one moment. If a run
// is created between two pages, it may be missing, but no run is listed twice.
//
// Filters for a holder or a lease apply only to open runs, unless q.Status is an end status, because the lease of an
// ended run has no meaning. Only the leader can evaluate q.ExpiresWithinMs: see [RunReader.RunsAmong].
//
// next is the cursor of the next page. It is empty on the last page. If a cursor does not come from a list, the error
// is [event.ErrBadCursor].
func (rd *RunReader) Runs(ctx context.Context, q event.RunQuery) (runs []event.Run, next string, err error) {
	return rd.list(ctx, q, nil)
}

// RunsAmong is [RunReader.Runs] for the given runs only, and only if they still have the given epochs. What the leader
// said about their leases is true only for these epochs.
func (rd *RunReader) RunsAmong(ctx context.Context, q event.RunQuery, among map[event.RunID]event.Epoch) (runs []event.Run, next string, err error) {
	if among == nil {
		among = map[event.RunID]event.Epoch{}
	}
	q.ExpiresWithinMs = nil
	return rd.list(ctx, q, among)
}

func (rd *RunReader) list(ctx context.Context, q event.RunQuery, among map[event.RunID]event.Epoch) (runs []event.Run, next string, err error) {
	limit := q.Limit
	if limit <= 0 {
		limit = event.DefaultRunLimit
	}
	limit = min(limit, event.MaxRunLimit)
	var after stored.StreamID
	if q.Cursor != "" {
		if after, err = stored.ParseStreamID(q.Cursor); err != nil {
			return nil, "", event.ErrBadCursor
		}
	}
	l, err := newLister(rd.state, &q, after, among)
	if err != nil {
		return nil, "", rd.state.StopIfDamaged(err)
	}
	defer l.Close()
	var last stored.StreamID
	var noMemory error
	err = l.each(ctx, func(r *stored.Run) bool {
		if !matches(r, &q) || among != nil && among[r.ID] != r.Epoch {
			return true
		}
		v := viewOf(rd.state, r)
		// What a run waits for is known only in its view, so matches has only checked that it waits.
		if q.Wait != "" && v.Wait.For != q.Wait {
			return true
		}
		if len(runs) == limit {
			next = last.String()
			return false
		}
		v.Open = nil
		runs = append(runs, *v)
		last, noMemory = r.SID, memory.Keep(ctx, len(v.Metadata))
		return noMemory == nil
	})
	if err = cmp.Or(err, noMemory); err == nil {
		err = showPending(rd.state, runs)
	}
	return runs, next, rd.state.StopIfDamaged(err)
}

// matches reports whether a run passes the filters of a query. Each line of the case is a reason to reject it. No run matches
// ExpiresWithinMs here, because only the leader knows when leases expire.
func matches(r *stored.Run, q *event.RunQuery) bool {
	switch {
	case q.Status != "" && r.Status != q.Status,
		openOnly(q) && r.Ended(),
		q.Holder != "" && r.Holder != q.Holder,
		q.ThreadID != "" && r.Thread != q.ThreadID,
		q.ParentRunID != "" && r.Parent != q.ParentRunID,
		!q.HasPrefixes(r.ID, r.Thread),
		!stored.MatchesLease(r.Lease, q.Lease),
		q.Agent != "" && r.Agent() != q.Agent,
		q.Caller != "" && r.Dispatch.OrZero().Caller != q.Caller,
		q.Wait != "" && !r.Waits(),
		q.Since != nil && r.StartedAt < *q.Since,
		q.Until != nil && r.StartedAt >= *q.Until,
		q.MinDurationMs > 0 && int64(cmp.Or(r.EndedAt, r.UpdatedAt)-r.StartedAt) < q.MinDurationMs,
		q.OnlyFailedChildren && isUnfailedChild(r),
		!q.Metadata.Match(r.Metadata),
		q.ExpiresWithinMs != nil:
		return false
	}
	return true
}

// isUnfailedChild reports whether a run is a child that has not failed.
func isUnfailedChild(r *stored.Run) bool { return r.Dispatch.OrZero().Caller != "" && !r.Failed() }

// openOnly reports whether a query can match only open runs.
func openOnly(q *event.RunQuery) bool {
	return q.Status == event.StatusRunning || q.Status == "" && (q.Holder != "" || q.Lease != "" || q.Wait != "")
}

// lister iterates over the runs that can match a query, in the query's order. It shows one moment: copies from the
// overlays, and a view of Badger that was opened under the same lock.
type lister struct {
	after       stored.StreamID
	ascending   bool
	query       *event.RunQuery
	lookup      prefixLookup
	changed     map[stored.StreamID]*stored.Run // changed since the last flush: copies; nil if deleted or no match
	changedSIDs []stored.StreamID               // the keys of changed, in the order of the iteration
	index       []byte                          // the prefix of Badger's index; each key ends with the stream id
	labels      [][]byte                        // further indexes, which must have the run, too
	end         *event.Time                     // the time of creation at which the iteration ends
	sids        []stored.StreamID               // the candidates in Badger, in the order of the iteration; only if listed is set
	listed      bool                            // use sids instead of the index
	*stored.View
}

// newLister chooses the source of the candidates, and takes the snapshot. The caller closes the lister.
func newLister(s *state.State, q *event.RunQuery, after stored.StreamID, among map[event.RunID]event.Epoch) (*lister, error) {
	l := &lister{after: after, ascending: q.Ascending, query: q, lookup: lookupOf(q), changed: make(map[stored.StreamID]*stored.Run), index: []byte{stored.KeyHead}}
	var few fewRuns
	var err error
	switch {
	case among != nil:
		err = l.listByIDs(s, among)
	case l.lookup.prefix != "" && q.ThreadID == "":
		few, err = findFew(s, l.lookup)
	}
	if err != nil {
		return nil, err
	}
	err = l.takeSnapshot(s, q, few)
	if few.view != nil {
		few.view.Close()
	}
	if err != nil {
		return nil, err
	}
	if q.Caller != "" && !l.listed {
		err = l.listChildren(s, q.Caller)
	}
	if err == nil {
		err = l.narrow(s, q)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	l.order()
	return l, nil
}

// narrow uses the labels (metadata and agent) and the period of a query to skip runs.
func (l *lister) narrow(s *state.State, q *event.RunQuery) error {
	// The indexes of labels can be used only when they are whole, which means completely built.
	if indexes := stored.RunIndexes(q.Metadata, q.Agent); len(indexes) > 0 && !l.listed {
		whole, err := stored.HasLabels(l.Txn)
		switch {
		case err != nil:
			return err
		// So far the list would read all heads. The index of the first label replaces that.
		case whole && l.index[0] == stored.KeyHead:
			l.index, l.labels = indexes[0], indexes[1:]
		// The list has a narrower index already. The labels are intersected with it.
		case whole:
			l.labels = indexes
		}
	}
	// The iteration begins at one end of the period, and stops at the other. A binary search finds a run shortly before the
	// beginning, and the cursor moves there.
	begin := q.Until
	if l.end = q.Since; l.ascending {
		begin, l.end = q.Since, q.Until
	}
	if begin == nil || l.listed {
		return nil
	}
	find := stored.StartedFrom
	if l.ascending {
		find = stored.StartedBefore
	}
	border, err := find(l.Txn, *begin, s.FlushedIndex())
	if border != (stored.StreamID{}) && isAfterCursor(border, l.after, l.ascending) {
		l.after = border
	}
	return err
}

// isBeyondPeriod reports whether the period of the query has ended before a run.
func (l *lister) isBeyondPeriod(r *stored.Run) bool {
	// An ascending list ends at the first run at or after end. A descending list ends at the first run before end.
	return l.end != nil && (r.StartedAt >= *l.end) == l.ascending
}

// listChildren narrows the list to the runs in Badger whose threads were called from the thread of the run caller. If that run
// is deleted, its thread is not known, and the list stays as it is.
func (l *lister) listChildren(s *state.State, caller event.RunID) error {
	var thread event.ThreadID
	err := s.Lookup(func() error {
		r, err := s.FindRun(caller)
		if err == nil {
			thread = r.Thread
		}
		return err
	})
	// A deleted caller leaves the list as it is. A caller that is not found has no children, so the list of ids is empty.
	switch l.listed = !errors.Is(err, event.ErrRunDeleted); {
	case !l.listed, errors.Is(err, event.ErrRunNotFound):
		return nil
	case err != nil:
		return err
	}
	// The id of a child's thread begins with that of the caller's thread and a slash. The scan also finds grandchildren.
	err = badgerdb.Scan(l.Txn, append([]byte{stored.KeyName}, thread+"/"...), func(key, _ []byte) error {
		child := event.ThreadID(key[1:]) // the first run of a child's thread has the thread's id
		if event.CallerThread(child) != thread {
			return nil
		}
		fp := stored.FingerprintOf(child)
		return badgerdb.Scan(l.Txn, append([]byte{stored.KeyThread}, fp[:]...), func(key, _ []byte) error {
			l.sids = append(l.sids, stored.StreamID(key[len(key)-16:]))
			return nil
		})
	})
	sortSIDs(l.sids)
	return err
}

// fewRuns contains the runs that a [prefixLookup] has found.
type fewRuns struct {
	view *stored.View // nil if there are too many
	sids []stored.StreamID
}

// findFew looks up the runs with a prefix, if they are few. The caller closes the view.
func findFew(s *state.State, lookup prefixLookup) (few fewRuns, err error) {
	if err = s.Lookup(func() error { few.view = s.View(); return nil }); err != nil {
		return few, err
	}
	var whole bool
	if few.sids, whole, err = lookup.find(few.view, fewPrefixed); !whole {
		few.view.Close()
		few.view = nil
	}
	return few, err
}

// takeSnapshot copies the changed runs and opens a view of Badger under one lock. It also chooses the list to iterate over.
func (l *lister) takeSnapshot(s *state.State, q *event.RunQuery, few fewRuns) error {
	return s.Lookup(func() error {
		overlays := s.Overlays()
		for i := len(overlays) - 1; i >= 0; i-- {
			for sid, r := range overlays[i].Runs {
				// A run that is deleted or does not match stays nil. That hides its older head in Badger.
				if l.changed[sid] = nil; r != nil && matches(r, q) {
					copied := *r
					l.changed[sid] = &copied
				}
			}
		}
		// The runs with the prefix were looked up before this lock was taken. They are complete only if no flush has ended since.
		if few.view != nil && few.view == s.Latest {
			l.sids, l.listed = few.sids, true
			if openOnly(q) {
				l.sids = slices.DeleteFunc(l.sids, func(sid stored.StreamID) bool { return s.OpenRuns.BySID[sid] == nil })
			}
		}
		l.choose(&s.OpenRuns, s.Agents.Load(), q)
		l.View = s.View()
		return nil
	})
}

// listByIDs lists the runs with the given ids, if they exist.
func (l *lister) listByIDs(s *state.State, among map[event.RunID]event.Epoch) error {
	l.listed = true
	for id := range among {
		if !strings.HasPrefix(string(id), l.query.Prefix) {
			continue
		}
		err := s.Lookup(func() error {
			n, err := s.FindName(id)
			if err == nil && !n.Deleted {
				l.sids = append(l.sids, n.SID)
			}
			return err
		})
		if err != nil && !errors.Is(err, event.ErrRunNotFound) {
			return err
		}
	}
	sortSIDs(l.sids)
	return nil
}

// choose selects the smallest list that contains all runs that the query can match.
func (l *lister) choose(open *stored.OpenRuns, agents *event.Agents, q *event.RunQuery) {
	switch {
	case l.listed:
	case q.ThreadID != "":
		fp := stored.FingerprintOf(q.ThreadID)
		l.index = append([]byte{stored.KeyThread}, fp[:]...)
	case q.ParentRunID != "":
		fp := stored.FingerprintOf(q.ParentRunID)
		l.index = append([]byte{stored.KeyParent}, fp[:]...)
	case openOnly(q):
		l.listed = true
		for _, o := range open.Matching(q, agents) {
			l.sids = append(l.sids, o.SID)
		}
	case q.Status != "":
		l.index = []byte{stored.KeyStatus, stored.NumberOf(stored.Statuses, q.Status)}
	}
}

// order puts the changed runs and the listed stream ids into the order of the iteration.
func (l *lister) order() {
	for s := range l.changed {
		l.changedSIDs = append(l.changedSIDs, s)
	}
	sortSIDs(l.changedSIDs)
	if !l.ascending {
		slices.Reverse(l.changedSIDs)
		slices.Reverse(l.sids)
	}
}

// EachRun calls f with the runs that can match the query, in its order.
func EachRun(ctx context.Context, s *state.State, q event.RunQuery, f func(*stored.Run) bool) error {
	l, err := newLister(s, &q, stored.StreamID{}, nil)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.each(ctx, f)
}

// before reports whether a comes before b in the iteration.
func (l *lister) before(a, b stored.StreamID) bool {
	c := bytes.Compare(a[:], b[:])
	return c < 0 && l.ascending || c > 0 && !l.ascending
}

// each calls f with the runs after the cursor until f returns false. This can include runs in memory that the index
// would not list, so f must check each run.
func (l *lister) each(ctx context.Context, f func(*stored.Run) bool) error {
	// visitChanged calls f with the changed runs up to and including until, or with all the rest if until is nil. It returns false
	// if f has stopped the iteration.
	visitChanged := func(until *stored.StreamID) bool {
		for len(l.changedSIDs) > 0 && (until == nil || !l.before(*until, l.changedSIDs[0])) {
			s := l.changedSIDs[0]
			l.changedSIDs = l.changedSIDs[1:]
			if r := l.changed[s]; r != nil && isAfterCursor(s, l.after, l.ascending) && !f(r) {
				return false
			}
		}
		return true
	}
	more, err := true, error(nil)
	skips := maxSkipped // how many more runs without the prefix are skipped
	if l.index[0] == stored.KeyHead {
		skips = maxSkippedHeads
	}
	// visit handles one candidate from Badger, after the changed runs that come before it. head is nil if the index has no
	// heads. visit returns false if the iteration is over, and also if too many runs were skipped.
	visit := func(s stored.StreamID, head *badger.Item) bool {
		if !isAfterCursor(s, l.after, l.ascending) {
			return true
		}
		if more = visitChanged(&s); !more {
			return false
		}
		l.after = s
		// Memory has a newer state of this run, which was handled just now.
		if _, known := l.changed[s]; known {
			return true
		}
		var r *stored.Run
		if head != nil {
			r, err = stored.HeadRunAt(l.Txn, head)
		} else {
			r, err = stored.HeadRun(l.Txn, s)
		}
		if err == nil {
			err = ctx.Err()
		}
		switch {
		case err != nil:
		case r == nil: // deleted
			if l.lookup.prefix != "" {
				skips--
			}
		case l.isBeyondPeriod(r):
			more = false
		case !l.query.HasPrefixes(r.ID, r.Thread):
			skips--
		default:
			more = f(r)
		}
		return err == nil && more && (l.listed || skips > 0)
	}
	// Walk the index. If it has too many runs without the wanted prefix, try to look the wanted runs up by their ids, which may
	// cost about as much as the walk did. If they are too many for that, continue the walk with four times the allowance. See
	// run_list_prefix.go.
	for allowed := skips; !l.listed && err == nil; allowed *= 4 {
		skips = allowed
		if l.walk(visit); err != nil || !more || skips > 0 {
			break
		}
		if l.sids, l.listed, err = l.lookup.find(l.View, allowed*idsPerSkip); !l.ascending {
			slices.Reverse(l.sids)
		}
	}
	// If the candidates are listed, from the beginning or by that lookup, visit those after the cursor.
	for _, s := range l.sids {
		if !visit(s, nil) {
			break
		}
	}
	if err == nil && more {
		visitChanged(nil)
	}
	return err
}

// walk calls visit with the runs of the chosen indexes, beginning at the cursor, until visit returns false.
func (l *lister) walk(visit func(s stored.StreamID, head *badger.Item) bool) {
	from := l.after
	// The zero cursor means the beginning. For a descending list, that is the highest possible id.
	if from == (stored.StreamID{}) && !l.ascending {
		from = stored.StreamID(bytes.Repeat([]byte{0xff}, len(from)))
	}
	stored.Intersect(l.Txn, append([][]byte{l.index}, l.labels...), from, !l.ascending, func(s [16]byte, head *badger.Item) bool {
		if l.index[0] != stored.KeyHead {
			head = nil
		}
		return visit(s, head)
	})
}

// isAfterCursor reports whether s comes after the cursor. The zero cursor is before all runs.
func isAfterCursor(s, after stored.StreamID, ascending bool) bool {
	if after == (stored.StreamID{}) {
		return true
	}
	c := bytes.Compare(s[:], after[:])
	return ascending == (c > 0) && c != 0
}
