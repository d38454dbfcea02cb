package read

import (
	"bytes"
	"context"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
)

// A list of runs walks over the index in Badger that fits its query best (l.index), such as that of a status. Each index is sorted
// by stream id, which is the order of creation.

// walkIndex visits the runs of the index, unless the candidates are in a list already (m.listed, m.sids).
//
// The index is not sorted by run id. So a query for a rare prefix, such as a small tenant, would skip most of its runs. After an
// allowance of skipped runs, walkIndex tries to list the runs with the prefix by their ids instead. That lookup may cost about as
// much as the walk did. If it finds too many ids, the walk continues with four times the allowance.
func (m *runMerge) walkIndex(ctx context.Context) {
	allowance := maxSkipped
	if m.indexHasHeads() {
		allowance = maxSkippedHeads
	}
	for ; !m.listed && !m.isOver(); allowance *= 4 {
		m.skipsLeft = allowance
		m.walk(func(sid stored.StreamID, head *badger.Item) bool { return m.visitStored(ctx, sid, head) })
		if reachedEnd := m.skipsLeft > 0; reachedEnd || m.isOver() {
			return
		}
		m.sids, m.listed, m.err = m.lookup.find(m.View, allowance*idsPerSkip)
		if !m.ascending {
			slices.Reverse(m.sids)
		}
	}
}

// walk calls visit with the runs of the index, beginning at the cursor, until visit returns false. A run must also be in each
// of the further indexes in l.labels.
func (l *lister) walk(visit func(s stored.StreamID, head *badger.Item) bool) {
	stored.Intersect(l.Txn, append([][]byte{l.index}, l.labels...), l.from(), !l.ascending, func(s [16]byte, head *badger.Item) bool {
		if !l.indexHasHeads() {
			head = nil
		}
		return visit(s, head)
	})
}

// from returns the stream id at which a walk begins.
func (l *lister) from() stored.StreamID {
	// The zero cursor means the beginning. For a descending list, that is the highest possible id.
	if l.after == (stored.StreamID{}) && !l.ascending {
		return stored.StreamID(bytes.Repeat([]byte{0xff}, len(l.after)))
	}
	return l.after
}

// indexHasHeads reports whether the index is that of all runs, whose entries are the heads. With any other, a head must be looked up.
func (l *lister) indexHasHeads() bool { return l.index[0] == stored.KeyHead }
