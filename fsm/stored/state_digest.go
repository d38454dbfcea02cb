package stored

import (
	"context"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// digester computes a hash of the replicated state, which is the same on all nodes at the same log index. So it leaves out what differs
// between nodes: how records are divided into segments, the keys that deleted runs have left, and local copies of archived runs.
// A segment is one value in Badger with consecutive records of a log.
type digester struct {
	txn    *badger.Txn
	packer *packer
	hash   *xxhash.Digest
	filter *archiveFilter
}

// Digest hashes all replicated keys and values in key order. It hashes each record separately, so the result does not
// depend on the limits of the segments. Of an archived run it hashes only its pointer into the archive, and no records.
func (st *Store) Digest() (uint64, error) {
	d := digester{packer: st.Packer, hash: xxhash.New()}
	err := st.ViewWhole(func(txn *badger.Txn) (err error) {
		d.txn = txn
		// With false, the filter omits the events of archived runs, also if this node still has them.
		if d.filter, err = newArchiveFilter(txn, false); err != nil {
			return err
		}
		if err := d.pairs(); err != nil {
			return err
		}
		return d.records()
	})
	return d.hash.Sum64(), err
}

// pairs hashes all but records.
func (d *digester) pairs() error {
	leftovers := newLeftovers(d.txn)
	defer leftovers.close()
	for _, kind := range replicated {
		if kind == KeySegment {
			continue
		}
		err := badgerdb.Scan(d.txn, []byte{kind}, func(key, value []byte) error {
			omitted, err := d.filter.omits(key)
			if !omitted && err == nil {
				omitted, err = leftovers.has(key, value)
			}
			if !omitted {
				d.pair(key, value)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *digester) pair(key, value []byte) {
	d.hash.Write(binary.AppendUvarint(nil, uint64(len(key))))
	d.hash.Write(key)
	d.hash.Write(binary.AppendUvarint(nil, uint64(len(value))))
	d.hash.Write(value)
}

// records hashes the records of the change feed, of the runs that are not archived, and of the plain streams.
func (d *digester) records() error {
	mt, err := readMeta(d.txn)
	if err == nil {
		err = d.log(ChangesID, mt.Changes.First, mt.Changes.Tail)
	}
	if err != nil {
		return err
	}
	err = badgerdb.Scan(d.txn, []byte{KeyHead}, func(key, value []byte) error {
		if IsDeleted(value) {
			return nil
		}
		h, err := DecodeHead(value)
		if err != nil {
			return err
		}
		if omitted, err := d.filter.omits(LogKey(KeySegment, h.SID)); omitted || err != nil {
			return err
		}
		return d.log(h.SID, 0, h.Tail)
	})
	if err != nil {
		return err
	}
	return badgerdb.Scan(d.txn, []byte{KeyStream}, func(key, value []byte) error {
		if IsDeleted(value) {
			return nil
		}
		s, err := DecodeStream(value)
		if err != nil {
			return err
		}
		// The records before first belong to the source from which the stream was forked.
		return d.log(s.SID, s.first(), s.Tail)
	})
}

func (d *digester) log(sid StreamID, from, to event.Offset) error {
	return eachSegment(context.Background(), d.txn, d.packer, sid, from, to, func(s segment) error {
		return s.each(s.first, func(r event.Record) bool {
			if r.Offset >= from {
				d.pair(offsetKey(KeySegment, sid, r.Offset), appendRecord(nil, r.Epoch, r.Time, r.Raw))
			}
			return true
		})
	})
}
