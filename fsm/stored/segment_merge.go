package stored

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
)

// Each flush writes its own segment, so a run that was streamed slowly has many small ones, which compress badly. After the
// run has ended, the node merges them into large segments. A segment has consecutive records, and the run's chain, a rolling hash,
// before and after them.

// mergedSegmentBytes is how many bytes of records a merged segment holds, uncompressed.
const mergedSegmentBytes = 256 << 10

// Merging says how far the merge of one run has come. It is only in memory. After a restart, the same segments are written
// again, under the same keys.
type Merging struct {
	sid   StreamID
	next  event.Offset
	chain uint64 // before next
}

// Step writes the next large segment of an ended run under KeyMerged. With the last one, it marks them as complete. The caller
// must commit w before the run's next step.
func (at *Merging) Step(txn *badger.Txn, w *Writer, r *Run) (complete bool, err error) {
	if at.sid != r.SID {
		*at = Merging{sid: r.SID}
	}
	m := merger{packer: w.Packer, sid: r.SID, first: at.next, chain: at.chain}
	// The capacity is only an estimate. A short run does not need the buffer of a whole merged segment.
	m.buf = make([]byte, 0, min(r.Bytes+r.Bytes/4, mergedSegmentBytes))
	// One step writes only one segment, so put stops the merger with errEnough.
	m.put = func(first event.Offset, count int, value []byte) error {
		w.Put(offsetKey(KeyMerged, r.SID, first), value)
		at.next, at.chain = first+event.Offset(count), m.chain
		return errEnough
	}
	if err := m.all(txn, r.Tail, r.Chain); err != nil && !errors.Is(err, errEnough) {
		return false, err
	}
	if complete = at.next == r.Tail; complete {
		// The key without an offset is the mark. From now on, readers use the merged segments.
		w.Put(LogKey(KeyMerged, r.SID), nil)
		*at = Merging{}
	}
	return complete, w.Err
}

// merger gathers segments into ones of mergedSegmentBytes, and hands each to put.
type merger struct {
	packer *packer
	sid    StreamID
	put    func(first event.Offset, count int, value []byte) error
	each   func(event.Record) bool // gets all records; can be nil

	// The segment that is being gathered: the offset of its first record, the number of its records, and the chain before them.
	first  event.Offset
	count  int
	before uint64
	chain  uint64 // after the last record gathered or written
	buf    []byte
	ready  []byte // while buf has only one small segment: its stored value if that is compressed. Otherwise nil
}

// all merges the segments of a run from m.first on, and compares their chain with the head's.
func (m *merger) all(txn *badger.Txn, tail event.Offset, chain uint64) error {
	if err := eachSegment(context.Background(), txn, m.packer, m.sid, m.first, tail, m.add); err != nil {
		return err
	}
	if m.chain != chain {
		return fmt.Errorf("%w: run %s: the records' chain is %x, the head's %x", ErrDamaged, m.sid, m.chain, chain)
	}
	return m.flush()
}

func (m *merger) add(s segment) error {
	if s.before != m.chain {
		return fmt.Errorf("%w: segment at %d of run %s does not follow the one before", ErrDamaged, s.first, m.sid)
	}
	if m.each != nil {
		if err := s.each(s.first, m.each); err != nil {
			return err
		}
	}
	if len(m.buf) > 0 && len(m.buf)+len(s.records) > mergedSegmentBytes {
		if err := m.flush(); err != nil {
			return err
		}
	}
	// The first small segment begins a merged one. If no second one follows, ready saves compressing it again.
	if m.ready = nil; len(m.buf) == 0 {
		m.first, m.count, m.before, m.ready = s.first, 0, s.before, s.compressed
	}
	m.buf = append(m.buf, s.records...)
	m.count += s.count
	m.chain = s.after
	return nil
}

func (m *merger) flush() error {
	if m.count == 0 {
		return nil
	}
	value := m.ready
	if value == nil {
		// The last argument of segmentHeader only reserves memory for the compressed records.
		value = m.packer.compress(segmentHeader(segmentCompressed, m.count, m.before, m.chain, len(m.buf)/2), m.buf)
	}
	err := m.put(m.first, m.count, value)
	m.buf, m.count = m.buf[:0], 0
	return err
}
