package stored

import (
	"context"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
)

// mergedSegmentBytes is how many bytes of records a merged segment holds, uncompressed.
const mergedSegmentBytes = 256 << 10

// Merge copies a run's records into larger segments under KeyMerged. Its last write marks them as complete.
func (st *Store) Merge(r *Run) error {
	m := merger{packer: st.Packer, sid: r.SID, put: func(first event.Offset, _ int, value []byte) error {
		return st.Put(offsetKey(KeyMerged, r.SID, first), value)
	}}
	if err := st.View(func(txn *badger.Txn) error { return m.all(txn, r.Tail, r.Chain) }); err != nil {
		return err
	}
	return st.Put(LogKey(KeyMerged, r.SID), nil)
}

// merger gathers segments into ones of mergedSegmentBytes, and hands each to put.
type merger struct {
	packer *packer
	sid    StreamID
	put    func(first event.Offset, count int, value []byte) error
	each   func(event.Record) bool // gets all records; can be nil

	first  event.Offset
	count  int
	before uint64
	chain  uint64 // after the last record gathered or written
	buf    []byte
	ready  []byte // the value for buf, if buf has only one segment and that was compressed
}

// all merges all segments of a run, and compares their chain with the head's.
func (m *merger) all(txn *badger.Txn, tail event.Offset, chain uint64) error {
	if err := eachSegment(context.Background(), txn, m.packer, m.sid, 0, tail, m.add); err != nil {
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
		value = m.packer.compress(segmentHeader(segmentCompressed, m.count, m.before, m.chain, len(m.buf)/2), m.buf)
	}
	err := m.put(m.first, m.count, value)
	m.buf, m.count = m.buf[:0], 0
	return err
}
