package read

import (
	"context"
	"math"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How a list skips the runs outside of its period. Runs are sorted by their start in the log, but a filter takes the recorded start
// if a run has one. That is never the later of the two. So no run matches that was created before the period. Of those that were
// created after it, only runs with a recorded start can match, and these have an index.

// usePeriod makes the iteration begin at one end of the query's period, and stop at the other. A binary search finds a run shortly
// before the beginning.
func (l *lister) usePeriod(s *state.State, q *event.RunQuery) (err error) {
	until := q.Until
	if until != nil {
		if isIndexed, err := stored.HasLabels(l.Txn); err != nil {
			return err
		} else if !isIndexed || l.listed {
			until = nil
		}
	}
	begin, end, findBorder := until, q.Since, stored.StartedFrom
	if l.ascending {
		begin, end, findBorder = q.Since, until, stored.StartedBefore
	}
	l.end = end
	if begin == nil || l.listed {
		return nil
	}
	border, err := findBorder(l.Txn, *begin, s.FlushedIndex())
	switch {
	case border == (stored.StreamID{}) || !isAfterCursor(border, l.after, l.ascending):
	case l.ascending:
		l.after = border
	default:
		l.border = border
	}
	return err
}

// isBeyondPeriod reports whether the iteration has left the range of creation times that the query asks for.
func (l *lister) isBeyondPeriod(r *stored.Run) bool {
	switch {
	case l.end == nil:
		return false
	case l.ascending:
		return r.StartedAt >= *l.end
	}
	return r.StartedAt < *l.end
}

// visitRecordedFromBorder visits the runs with which a descending list begins, and moves the cursor to the border.
func (m *runMerge) visitRecordedFromBorder(ctx context.Context) {
	if m.visitRecorded(ctx, &m.border); !m.isOver() {
		m.stopped = !m.visitChanged(&m.border)
		m.after = m.border
	}
}

// visitRecorded visits the runs after the cursor whose recorded start is in the period, up to and including last, which can be nil.
func (m *runMerge) visitRecorded(ctx context.Context, last *stored.StreamID) {
	indexes := append([][]byte{stored.RecordedIndex()}, m.labels...)
	if !m.indexHasHeads() {
		indexes = append(indexes, m.index)
	}
	m.skipsLeft = math.MaxInt
	stored.Intersect(m.Txn, indexes, m.from(), !m.ascending, func(sid [16]byte, entry *badger.Item) bool {
		if last != nil && comesBefore(*last, sid, m.ascending) {
			return false
		}
		var start event.Time
		if start, m.err = stored.RecordedStartAt(m.Txn, entry); m.err != nil {
			return false
		}
		return !reads.InPeriod(start, m.query.Since, m.query.Until) || m.visitStored(ctx, sid, nil)
	})
}
