package stored

import (
	"context"
	"errors"
	"io"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// Export writes the state that one transaction sees. Before that, it calls begin with the meta of this state. Of
// archived runs it writes the pointers, and no events.
func (st *Store) Export(ctx context.Context, w io.Writer, begin func(*Meta) error) error {
	return st.export(ctx, w, begin, nil)
}

// export is Export. With read, it writes the events of archived runs instead of their pointers.
func (st *Store) export(ctx context.Context, w io.Writer, begin func(*Meta) error, read BlockReader) error {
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
	if err = x.all(txn); err == nil {
		err = out.trailer()
	}
	return errors.Join(err, out.z.Close())
}

// exporter writes the replicated part of a store, mostly in key order.
type exporter struct {
	ctx     context.Context
	out     *exportWriter
	deleted map[StreamID]kept
	filter  *archiveFilter
	read    BlockReader // nil: the export has pointers
}

func (x *exporter) all(txn *badger.Txn) error {
	merged := mergedRuns(txn)
	var err error
	if x.deleted, err = deletedLogs(txn); err != nil {
		return err
	}
	if x.filter, err = newArchiveFilter(txn, x.read != nil); err != nil {
		return err
	}
	if x.read != nil { // first, so that a backup fails early if the bucket does not work
		if err := x.archived(txn); err != nil {
			return err
		}
	}
	for _, prefix := range replicated {
		opt := badger.DefaultIteratorOptions
		opt.Prefix, opt.PrefetchValues = []byte{prefix}, false
		if err := x.prefix(txn, opt, merged); err != nil {
			return err
		}
	}
	return nil
}

// mergedRuns returns the runs with merged segments, which have the prefix KeyMerged. Some of their old segments may already
// be removed. So the export contains the merged segments, with the keys of ordinary segments.
func mergedRuns(txn *badger.Txn) map[StreamID]bool {
	merged := make(map[StreamID]bool)
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = []byte{KeyMerged}, false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if k := it.Item().Key(); len(k) == 17 {
			merged[LogOfKey(k)] = true
		}
	}
	return merged
}

// deletedLogs returns the deleted runs and streams. Only their names are part of the replicated state. Each node removes
// their other keys when it has time. If forks still read a deleted log, kept is true, and its records count too.
func deletedLogs(txn *badger.Txn) (map[StreamID]kept, error) {
	deleted := make(map[StreamID]kept)
	for _, kind := range []byte{KeyHead, KeyStream} {
		err := badgerdb.Scan(txn, []byte{kind}, func(key, value []byte) error {
			if IsDeleted(value) {
				deleted[LogOfKey(key)] = false
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return deleted, badgerdb.Scan(txn, []byte{KeySource}, func(key, value []byte) error {
		if _, ok := deleted[LogOfKey(key)]; ok && (len(value) != 1 || value[0] != 0) {
			deleted[LogOfKey(key)] = true
		}
		return nil
	})
}

// kept says of a deleted log that its records still count.
type kept bool

// leftover reports whether a pair belongs to a deleted log, or says that a name is free or that something was removed.
func leftover(key, value []byte, deleted map[StreamID]kept) bool {
	switch key[0] {
	case keyMeta, KeyName, KeyThread, keyLock, KeySubscription, keySubscribed, keyThreadHead, KeyActivity, keyInterrupt, KeyStatus, KeyParent, keyRoster, keyAccessKey, keyArchive:
		return false
	case KeyPointer, keyPack, keyPackRuns:
		return len(value) == 0
	case keyStreamName:
		n, err := DecodeName(value)
		return err == nil && n.Deleted
	case KeySource:
		return len(value) == 1 && value[0] == 0
	}
	if len(deleted) == 0 {
		return false
	}
	kept, gone := deleted[LogOfKey(key)]
	return gone && !(bool(kept) && (key[0] == KeySegment || key[0] == KeyMerged))
}

func (x *exporter) prefix(txn *badger.Txn, opt badger.IteratorOptions, merged map[StreamID]bool) error {
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if err := x.ctx.Err(); err != nil {
			return err
		}
		key := it.Item().Key()
		if key[0] == KeySegment && merged[LogOfKey(key)] {
			continue
		}
		if omitted, err := x.filter.omits(key); err != nil {
			return err
		} else if omitted {
			continue
		}
		sealed, err := badgerdb.Sealed(txn, it.Item())
		if err != nil {
			return err
		}
		value, err := badgerdb.Unseal(key, sealed)
		if err != nil {
			return err
		}
		if leftover(key, value, x.deleted) {
			continue
		}
		if err := x.out.pair(key, sealed); err != nil {
			return err
		}
	}
	if opt.Prefix[0] == KeySegment {
		return x.merged(txn, merged)
	}
	return nil
}

// merged writes merged segments under keySegment, sealed for that key.
func (x *exporter) merged(txn *badger.Txn, merged map[StreamID]bool) error {
	if len(merged) == 0 {
		return nil
	}
	return badgerdb.Scan(txn, []byte{KeyMerged}, func(key, value []byte) error {
		if len(key) == 17 || !merged[LogOfKey(key)] || leftover(key, value, x.deleted) {
			return nil
		}
		if omitted, err := x.filter.omits(key); omitted || err != nil {
			return err
		}
		as := append([]byte(nil), key...)
		as[0] = KeySegment
		return x.out.pair(as, badgerdb.Seal(as, append([]byte(nil), value...)))
	})
}
