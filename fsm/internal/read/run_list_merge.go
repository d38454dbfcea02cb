package read

import (
	"bytes"
	"context"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
)

// A list of runs has two sources: the runs in Badger, and those that have changed in memory since the last flush (l.changed). Both
// are sorted by stream id (sid), which is the order of creation. This file merges them. If both have a run, the one in memory counts:
//
//	Badger:  1  2   3        5
//	memory:     2'  deleted     6
//	list:    1  2'           5  6

// each calls f with the runs after the cursor (l.after) until f returns false, and moves the cursor on. f can also get runs in
// memory that the index would not list, so it must check each run.
func (l *lister) each(ctx context.Context, f func(*stored.Run) bool) error {
	m := runMerge{lister: l, yield: f}
	if l.border != (stored.StreamID{}) {
		m.visitRecordedFromBorder(ctx)
	}
	// The candidates in Badger come from a walk over an index, or from a list of their ids (l.listed, l.sids). A walk that skips too
	// many runs gives up, and leaves such a list for the rest.
	m.walkIndex(ctx)
	for _, sid := range l.sids {
		if m.isOver() || !m.visitStored(ctx, sid, nil) {
			break
		}
	}
	if m.passedUntil {
		m.stopped, l.end = false, nil
		m.visitRecorded(ctx, nil)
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
	skipsLeft int  // how many more runs the walk may skip before it tries to look up the query's prefix by ids
	stopped   bool // yield has returned false, or the period of the query has ended
	// passedUntil says that an ascending list has reached the runs that were created after its period.
	passedUntil bool
	err         error
}

func (m *runMerge) isOver() bool { return m.err != nil || m.stopped }

// visitStored handles one candidate from Badger, after the changed runs that come before it. head is the run's entry in Badger, or
// nil if that must be looked up. It returns false if the iteration is over, or if the walk has skipped too many runs.
func (m *runMerge) visitStored(ctx context.Context, sid stored.StreamID, head *badger.Item) bool {
	if !isAfterCursor(sid, m.after, m.ascending) {
		return true
	}
	m.stopped = !m.visitChanged(&sid)
	if m.stopped {
		return false
	}
	before := m.after
	m.after = sid
	if _, isNewerInMemory := m.changed[sid]; isNewerInMemory {
		return true
	}
	var r *stored.Run
	r, m.err = m.readHead(ctx, sid, head)
	switch {
	case m.err != nil:
	case r == nil: // deleted
		if hasPrefix := m.lookup.prefix != ""; hasPrefix { // without one, there is no alternative to the walk
			m.skipsLeft--
		}
	case m.isBeyondPeriod(r):
		m.stopped, m.passedUntil, m.after = true, m.ascending, before
	case !m.query.HasPrefixes(r.ID, r.Thread):
		m.skipsLeft--
	default:
		m.stopped = !m.yield(r)
	}
	givesUpWalk := !m.listed && m.skipsLeft <= 0
	return !m.isOver() && !givesUpWalk
}

// visitChanged yields the changed runs up to and including until, or all the rest if until is nil. It returns false if yield has
// stopped the iteration.
func (m *runMerge) visitChanged(until *stored.StreamID) bool {
	for len(m.changedSIDs) > 0 {
		sid := m.changedSIDs[0]
		if until != nil && comesBefore(*until, sid, m.ascending) {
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

// isAfterCursor reports whether s comes after the cursor. The zero cursor is before all runs.
func isAfterCursor(s, after stored.StreamID, ascending bool) bool {
	return after == (stored.StreamID{}) || comesBefore(after, s, ascending)
}

// comesBefore reports whether a comes before b in a list.
func comesBefore(a, b stored.StreamID, ascending bool) bool {
	if ascending {
		return bytes.Compare(a[:], b[:]) < 0
	}
	return bytes.Compare(a[:], b[:]) > 0
}
