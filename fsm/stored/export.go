package stored

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// An export is the whole replicated state, as the content of a Raft snapshot or of a backup. This file chooses its keys.
// export_format.go has the format.
//
// Two kinds of keys are left out:
//
//   - leftovers, which are keys of deleted runs that this node has not removed yet;
//   - this node's own copies of archived runs. For such a run, the export has a pointer to its position in the bucket.
//
// Values are exported "sealed", as they are stored: each ends with a checksum over its key and its content.

// Export writes the state that one transaction sees. Before that, it calls begin with the [Meta] of this state, which names the
// last applied entry. Of archived runs it writes the pointers, and no events.
func (st *Store) Export(ctx context.Context, w io.Writer, begin func(*Meta) error) error {
	return st.export(ctx, w, begin, nil)
}

// ExportBytes returns the size of the keys and values in an export, without reading the values. So it also counts the leftovers,
// and the segments that a merge is replacing.
func (st *Store) ExportBytes(ctx context.Context) (size uint64, err error) {
	err = st.ViewWhole(func(txn *badger.Txn) error {
		filter, err := newArchiveFilter(txn, false)
		if err != nil {
			return err
		}
		for _, kind := range append([]byte{KeyMerged}, replicated...) {
			ofKind, err := exportedBytesOfKind(ctx, txn, kind, filter)
			if err != nil {
				return err
			}
			size += ofKind
		}
		return nil
	})
	return size, err
}

func exportedBytesOfKind(ctx context.Context, txn *badger.Txn, kind byte, filter *archiveFilter) (size uint64, err error) {
	it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{kind}})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		item := it.Item()
		omitted, err := filter.omits(item.Key())
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		if !omitted {
			size += uint64(item.KeySize() + item.ValueSize())
		}
	}
	return size, nil
}

// export implements Export. If read is not nil, export uses it to fetch the events of archived runs from the bucket, and writes
// them instead of the pointers.
func (st *Store) export(ctx context.Context, w io.Writer, begin func(*Meta) error, read BlockReader) error {
	// ViewWhole opens a transaction, after it has waited for a write that is being made in several parts.
	return st.ViewWhole(func(txn *badger.Txn) error {
		mt, err := readMeta(txn)
		if err == nil {
			err = begin(&mt)
		}
		if err == nil {
			err = exportTxn(ctx, txn, w, read)
		}
		return err
	})
}

func exportTxn(ctx context.Context, txn *badger.Txn, w io.Writer, read BlockReader) error {
	out, err := newExportWriter(w)
	if err != nil {
		return err
	}
	x := exporter{ctx: ctx, out: out, read: read}
	if err = x.writeAll(txn); err == nil {
		err = out.trailer()
	}
	return errors.Join(err, out.z.Close())
}

// exporter writes the replicated part of a store, mostly in key order.
type exporter struct {
	ctx       context.Context
	out       *exportWriter
	leftovers *leftovers
	filter    *archiveFilter // says which keys of archived runs are left out
	read      BlockReader    // nil: the export has pointers
}

// writeAll writes the whole content of the export.
func (x *exporter) writeAll(txn *badger.Txn) (err error) {
	x.leftovers = newLeftovers(txn)
	defer x.leftovers.close()
	if x.filter, err = newArchiveFilter(txn, x.read != nil); err != nil {
		return err
	}
	if x.read != nil { // first, so that a backup fails early if the bucket does not work
		if err := x.writeArchivedRuns(txn); err != nil {
			return err
		}
	}
	for _, prefix := range replicated {
		if err := x.writeKeysOfKind(txn, prefix); err != nil {
			return err
		}
	}
	return nil
}

// writeKeysOfKind writes the keys of one kind.
//
// A run's records are stored in segments. After its end, each node merges them into larger ones under [KeyMerged], and removes the
// old ones. So for a run whose merge is marked as complete, the export has the merged segments, under the keys of ordinary ones.
func (x *exporter) writeKeysOfKind(txn *badger.Txn, kind byte) error {
	mergeMarks := badgerdb.NewCursor(txn, KeyMerged)
	defer mergeMarks.Close()
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = []byte{kind}, false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		key := it.Item().Key()
		omitted, err := x.filter.omits(key)
		if kind == KeySegment && !omitted && err == nil {
			// Omit the old segment if its run has the mark of a complete merge. writeMergedSegments writes the new ones.
			_, omitted, err = mergeMarks.LookUp(LogKey(KeyMerged, LogOfKey(key)))
		}
		if !omitted && err == nil {
			err = x.writeItem(txn, it.Item())
		}
		if err = cmp.Or(err, x.ctx.Err()); err != nil {
			return err
		}
	}
	if kind == KeySegment {
		return x.writeMergedSegments(txn)
	}
	return nil
}

// writeItem writes the key and the sealed value of a Badger item, unless it is a leftover.
func (x *exporter) writeItem(txn *badger.Txn, item *badger.Item) error {
	sealed, err := badgerdb.Sealed(txn, item)
	if err != nil {
		return err
	}
	value, err := badgerdb.Unseal(item.Key(), sealed)
	if err != nil {
		return err
	}
	if leftover, err := x.leftovers.has(item.Key(), value); leftover || err != nil {
		return err
	}
	return x.out.pair(item.Key(), sealed)
}

// writeMergedSegments writes merged segments under [KeySegment], sealed for that key.
func (x *exporter) writeMergedSegments(txn *badger.Txn) error {
	// A run's mark sorts directly before its merged segments. So their merge is complete if the last mark seen is of their run.
	var lastMark []byte
	return badgerdb.Scan(txn, []byte{KeyMerged}, func(key, value []byte) error {
		// A key with only the kind (1 byte) and the run's stream id (16 bytes) is the mark that the run's merge is complete.
		if len(key) == 17 {
			lastMark = append(lastMark[:0], key...)
			return x.ctx.Err()
		}
		// The segment belongs to an unfinished merge.
		if !bytes.Equal(key[:17], lastMark) {
			return nil
		}
		if leftover, err := x.leftovers.has(key, value); leftover || err != nil {
			return err
		}
		if omitted, err := x.filter.omits(key); omitted || err != nil {
			return err
		}
		segmentKey := append([]byte(nil), key...)
		segmentKey[0] = KeySegment
		return x.out.pair(segmentKey, badgerdb.Seal(segmentKey, append([]byte(nil), value...)))
	})
}
