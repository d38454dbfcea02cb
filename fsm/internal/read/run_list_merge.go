package read

import (
	"bytes"
	"context"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
)

// A list of runs has two sources: the runs in Badger, and the runs that have changed in memory since the last flush. Both are
// sorted by stream id (sid), a run's internal id, and so in order of creation. This file merges them. If both have a run, the
// one in memory counts. [newLister] has prepared the sources.
//
// The cursor, l.after, is the last run that was visited in Badger. The "period" of a query is the range of creation times that
// it asks for, and l.end is the side of that range at which the iteration ends.
//
// The candidates in Badger come in one of two ways:
//
//   - From a walk over l.index, the index that fits the query best, such as that of a status. The index of all runs (KeyHead)
//     also contains each run's head, its stored state. With any other index, the head must be looked up.
//   - From l.sids, a list of stream ids, if l.listed is set.

// each calls f with the runs after the cursor until f returns false, and moves the cursor on. f can also get runs in memory
// that the index would not list, so it must check each run.
func (l *lister) each(ctx context.Context, f func(*stored.Run) bool) error {
	m := runMerge{lister: l, yield: f}
	m.walkIndex(ctx)
	for _, sid := range l.sids { // newLister has set these, or walkIndex when it gave up the walk
		if !m.visitStored(ctx, sid, nil) {
			break
		}
	}
	if !m.isOver() {
		m.visitChanged(nil)
	}
	return m.err
}

// runMerge is one iteration over a lister.
type runMerge struct {
	*lister
	yield     func(*stored.Run) bool
	skipsLeft int  // how many more runs without the query's prefix the walk of the index may skip
	stopped   bool // yield has returned false, or the period of the query has ended
	err       error
}

func (m *runMerge) isOver() bool { return m.err != nil || m.stopped }

// walkIndex visits the runs of the index, unless the candidates are listed already.
//
// The index is not sorted by run id. So a query for a rare prefix, such as a small tenant, would skip most of its runs. After an
// allowance of skipped runs, walkIndex tries to list the runs with the prefix by their ids instead. That lookup may cost about as
// much as the walk did. If it finds too many ids, the walk continues with four times the allowance. See run_list_prefix.go.
func (m *runMerge) walkIndex(ctx context.Context) {
	allowance := maxSkipped
	if m.index[0] == stored.KeyHead {
		allowance = maxSkippedHeads
	}
	for ; !m.listed && m.err == nil; allowance *= 4 {
		m.skipsLeft = allowance
		m.walk(func(sid stored.StreamID, head *badger.Item) bool { return m.visitStored(ctx, sid, head) })
		// If skips are left, the walk has not used up its allowance: it has reached the end of the index.
		if m.isOver() || m.skipsLeft > 0 {
			return
		}
		m.sids, m.listed, m.err = m.lookup.find(m.View, allowance*idsPerSkip)
		if !m.ascending {
			slices.Reverse(m.sids)
		}
	}
}

// visitStored handles one candidate from Badger, after the changed runs that come before it. head is nil if the index has no
// heads. It returns false if the iteration is over, and also if too many runs were skipped.
func (m *runMerge) visitStored(ctx context.Context, sid stored.StreamID, head *badger.Item) bool {
	if !isAfterCursor(sid, m.after, m.ascending) {
		return true
	}
	m.stopped = !m.visitChanged(&sid)
	if m.stopped {
		return false
	}
	m.after = sid
	if _, isNewerInMemory := m.changed[sid]; isNewerInMemory {
		return true
	}
	var r *stored.Run
	r, m.err = m.readHead(ctx, sid, head)
	switch {
	case m.err != nil:
	case r == nil: // deleted. It counts as skipped only if there is a prefix that could be looked up instead
		if m.lookup.prefix != "" {
			m.skipsLeft--
		}
	case m.isBeyondPeriod(r):
		m.stopped = true
	case !m.query.HasPrefixes(r.ID, r.Thread):
		m.skipsLeft--
	default:
		m.stopped = !m.yield(r)
	}
	return !m.isOver() && (m.listed || m.skipsLeft > 0)
}

// visitChanged yields the changed runs up to and including until, or all the rest if until is nil. It returns false if yield has
// stopped the iteration.
func (m *runMerge) visitChanged(until *stored.StreamID) bool {
	for len(m.changedSIDs) > 0 {
		sid := m.changedSIDs[0]
		if until != nil && m.before(*until, sid) {
			break
		}
		m.changedSIDs = m.changedSIDs[1:]
		r := m.changed[sid]
		if r != nil && isAfterCursor(sid, m.after, m.ascending) && !m.yield(r) {
			return false
		}
	}
	return true
}

// readHead returns a run from Badger, or nil if it is deleted. head is its entry, or nil if that must be looked up.
func (l *lister) readHead(ctx context.Context, sid stored.StreamID, head *badger.Item) (r *stored.Run, err error) {
	if head != nil {
		r, err = stored.HeadRunAt(l.Txn, head)
	} else {
		r, err = stored.HeadRun(l.Txn, sid)
	}
	if err != nil {
		return nil, err
	}
	return r, ctx.Err()
}

// walk calls visit with the runs of the index, beginning at the cursor, until visit returns false. A run must also be in each
// of the further indexes in l.labels.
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

// isBeyondPeriod reports whether the period of the query has ended before a run.
func (l *lister) isBeyondPeriod(r *stored.Run) bool {
	// An ascending list ends at the first run at or after end. A descending list ends at the first run before end.
	return l.end != nil && (r.StartedAt >= *l.end) == l.ascending
}

// before reports whether a comes before b in the iteration.
func (l *lister) before(a, b stored.StreamID) bool {
	c := bytes.Compare(a[:], b[:])
	return c < 0 && l.ascending || c > 0 && !l.ascending
}

// isAfterCursor reports whether s comes after the cursor. The zero cursor is before all runs.
func isAfterCursor(s, after stored.StreamID, ascending bool) bool {
	if after == (stored.StreamID{}) {
		return true
	}
	c := bytes.Compare(s[:], after[:])
	return ascending == (c > 0) && c != 0
}
