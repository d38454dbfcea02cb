package stored

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/internal/memory"
)

// This file reads the records of a run or a stream from Badger. They are stored in segments, each with consecutive records under the
// offset of its first one. When a run has ended, its segments are merged, and the result has another kind of key. A missing
// record is damage.

// EachStored calls f with the records [from, to), until f returns false. All of them must exist.
func (v *View) EachStored(ctx context.Context, s StreamID, from, to event.Offset, f func(event.Record) bool) error {
	next, more := from, true
	var name segmentName // of the segment that is being read
	load := func(item *badger.Item) (segment, error) {
		name.version = item.Version()
		copy(name.key[:], item.Key())
		// unfinished caches the segments in the middle of which an earlier read has stopped.
		if seg, ok := v.Store.unfinished.Get(name); ok {
			return seg, nil
		}
		return loadSegment(ctx, v.Txn, item, v.Store.Packer)
	}
	err := walkSegments(v.Txn, s, from, to, load, func(seg segment) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := seg.each(next, func(r event.Record) bool {
			if r.Offset >= to {
				return false
			}
			next = r.Offset + 1
			more = f(r)
			return more
		})
		if err != nil || more {
			return err
		}
		// The reader has stopped within a large segment, and its next page will begin there. Cache the decompressed records for it.
		if next < seg.end() && len(seg.records) >= minUnfinishedBytes {
			seg.compressed = nil
			v.Store.unfinished.Put(name, seg, cap(seg.records))
		}
		return errEnough
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// segmentName names one value of a segment's key. A reader gets it from its own view, so it finds no deleted or replaced segment.
type segmentName struct {
	key     [25]byte // kind, stream id and offset
	version uint64
}

// Limits of the cache [Store.unfinished]. Its size is enough for about 30 readers at a time. Smaller segments than
// minUnfinishedBytes are not cached, because they are cheap to read again.
const (
	unfinishedBytes    = 8 << 20
	minUnfinishedBytes = 16 << 10
)

// errEnough ends an iteration early.
var errEnough = errors.New("enough")

// eachSegment calls f with the segments that hold records [from, to), which must be consecutive. It always reads the disk.
func eachSegment(ctx context.Context, txn *badger.Txn, p *packer, s StreamID, from, to event.Offset, f func(segment) error) error {
	return walkSegments(txn, s, from, to, func(item *badger.Item) (segment, error) { return loadSegment(ctx, txn, item, p) }, f)
}

// walkSegments is eachSegment with segments that load returns.
func walkSegments(txn *badger.Txn, s StreamID, from, to event.Offset, load func(*badger.Item) (segment, error), f func(segment) error) error {
	if from >= to {
		return nil
	}
	kind, err := SegmentKind(txn, s)
	if err != nil {
		return err
	}
	next := from
	take := func(item *badger.Item) error {
		seg, err := load(item)
		if err != nil {
			return err
		}
		if seg.first > next || seg.end() <= next {
			return missingRecord(s, next)
		}
		next = seg.end()
		return f(seg)
	}
	if from == 0 { // Most runs have one segment, and a lookup costs much less than an iterator.
		item, err := txn.Get(offsetKey(kind, s, 0))
		if errors.Is(err, badger.ErrKeyNotFound) {
			return missingRecord(s, 0)
		} else if err != nil {
			return fmt.Errorf("read segment: %w", err)
		}
		if err := take(item); err != nil || next >= to {
			return err
		}
	}
	first := offsetKey(kind, s, next)
	// A read that begins in the middle needs the segment that contains from, whose key can have a lower offset.
	if from > 0 {
		if first, err = segmentAt(txn, kind, s, from); err != nil {
			return err
		}
	}
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = LogKey(kind, s), false // one event may have 16 MiB
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Seek(first); it.Valid() && next < to; it.Next() {
		if err := take(it.Item()); err != nil {
			return err
		}
	}
	if next < to {
		return missingRecord(s, next)
	}
	return nil
}

// loadSegment reads a segment, after the request of ctx has got memory for it. A "sealed" value is as it is stored, with its
// checksum.
func loadSegment(ctx context.Context, txn *badger.Txn, item *badger.Item, p *packer) (segment, error) {
	size := item.ValueSize()
	// A large value gets its memory before it is copied, and only a few are loaded at once.
	if size > memory.SmallBytes {
		_ = item.Value(func(sealed []byte) error { // this copies nothing, and Sealed reports damage
			size = max(size, unpackedSize(sealed))
			return nil
		})
		if err := memory.Reserve(ctx, memory.Need{Bytes: size}); err != nil {
			return segment{}, err
		}
		p.large <- struct{}{}
		defer func() { <-p.large }()
	}
	sealed, err := badgerdb.Sealed(txn, item)
	if err != nil {
		return segment{}, fmt.Errorf("read segment: %w", err)
	}
	// A small value can still be large after decompression. A large one has its memory already, and must not wait for more while it
	// holds the semaphore.
	if size <= memory.SmallBytes {
		if err := memory.Reserve(ctx, memory.Need{Bytes: unpackedSize(sealed)}); err != nil {
			return segment{}, err
		}
	}
	return decodeSegment(item.Key(), sealed, p)
}

func missingRecord(s StreamID, at event.Offset) error {
	return fmt.Errorf("%w: record %d of log %s is missing", ErrDamaged, at, s)
}

// SegmentKind returns the kind of key under which a run's segments are: [KeyMerged] once the run has ended and
// its merge is complete, and otherwise [KeySegment].
func SegmentKind(txn *badger.Txn, s StreamID) (byte, error) {
	_, err := txn.Get(LogKey(KeyMerged, s))
	switch {
	case err == nil:
		return KeyMerged, nil
	case errors.Is(err, badger.ErrKeyNotFound):
		return KeySegment, nil
	}
	return 0, fmt.Errorf("read: %w", err)
}

// segmentAt returns the key of the last segment that begins at or before offset.
func segmentAt(txn *badger.Txn, kind byte, s StreamID, offset event.Offset) ([]byte, error) {
	// Only keys of 25 bytes have an offset. The shorter key under KeyMerged is the mark of a complete merge.
	key := badgerdb.LastKey(txn, LogKey(kind, s), offsetKey(kind, s, offset), func(key []byte) bool { return len(key) == 25 })
	if key == nil {
		return nil, fmt.Errorf("%w: no segment of log %s holds record %d", ErrDamaged, s, offset)
	}
	return key, nil
}
