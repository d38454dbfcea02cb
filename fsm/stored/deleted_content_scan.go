package stored

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// An erasure removes the content of deleted runs and streams from all files of a node. This file finds the keys that can still
// have such content, and the forks that keep it alive. A fork is a stream that reads its first records from a run or another stream.

// contentKinds are the kinds of keys whose values can contain what clients have written to a log. Here, a "log" is a run or a
// stream. The kind of a key is its first byte.
var contentKinds = [...]byte{KeySegment, KeyMerged, KeyMetadata, KeyCheckpoint, KeySpan, KeyProducer}

// EachDeletedContent calls f with every key whose value can have content of a deleted run or stream, except the records
// that forks read. It reads all keys of these kinds, and does not rely on the marks by which the background sweep finds deleted
// logs. So it also finds keys that Badger has brought back after their removal. f can keep the key.
func EachDeletedContent(ctx context.Context, txn *badger.Txn, f func(key []byte) error) error {
	// logs.has reports whether a key is left over from a deleted log, and no fork reads it. For these kinds, it needs no value.
	logs := newLeftovers(txn)
	defer logs.close()
	for _, kind := range contentKinds {
		if err := eachKeyIf(ctx, txn, kind, func(key []byte) (bool, error) { return logs.has(key, nil) }, f); err != nil {
			return err
		}
	}
	if err := eachOfShortenedThreads(ctx, txn, KeyThreadFold, f); err != nil {
		return err
	}
	return eachOfShortenedThreads(ctx, txn, KeyThreadSum, f)
}

// eachOfShortenedThreads calls f with the keys of a kind whose threads have lost a run. The checkpoint or the summary of a thread
// contains the text of earlier runs, and its key does not say of which.
func eachOfShortenedThreads(ctx context.Context, txn *badger.Txn, kind byte, f func(key []byte) error) error {
	threads := badgerdb.NewCursor(txn, keyThreadHead)
	defer threads.Close()
	return eachKeyIf(ctx, txn, kind, func(key []byte) (bool, error) {
		// The 16 bytes after the key's kind are the fingerprint of the thread's id.
		value, found, err := threads.LookUp(ThreadHeadKey(Fingerprint(key[1:17])))
		if !found {
			return false, err
		}
		t, err := decodeThread(value)
		return t.Deleted() > 0, err
	}, f)
}

// eachKeyIf calls f with a copy of each key of a kind that is wanted.
func eachKeyIf(ctx context.Context, txn *badger.Txn, kind byte, wanted func(key []byte) (bool, error), f func(key []byte) error) error {
	it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{kind}})
	defer it.Close()
	for it.Rewind(); it.Valid() && ctx.Err() == nil; it.Next() {
		key := it.Item().Key()
		take, err := wanted(key)
		if take && err == nil {
			err = f(bytes.Clone(key))
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// KeepingForks returns the forks that are not deleted and read a deleted run, sorted by name.
func KeepingForks(txn *badger.Txn) (keeping []event.KeepingFork, err error) {
	deleted, err := deletedSources(txn)
	if len(deleted) == 0 || err != nil {
		return nil, err
	}
	forks := make(map[StreamID]*Stream)
	err = badgerdb.Scan(txn, []byte{KeyStream}, func(_, value []byte) error {
		if IsDeleted(value) {
			return nil
		}
		s, err := DecodeStream(value)
		if err == nil && s.Fork != nil {
			forks[s.SID] = s
		}
		return err
	})
	for _, s := range forks {
		// A fork of a fork also reads the first source, so follow the chain to it.
		root := s.Fork
		for forks[root.SID] != nil {
			root = forks[root.SID].Fork
		}
		// A fork that is Gone is deleted itself, and stays only for its own forks.
		if !s.Gone && root.OfRun && deleted[root.SID] {
			keeping = append(keeping, event.KeepingFork{Stream: s.Name, RunID: event.RunID(root.Source)})
		}
	}
	slices.SortFunc(keeping, func(a, b event.KeepingFork) int { return cmp.Compare(a.Stream, b.Stream) })
	return keeping, err
}

// deletedSources returns the deleted runs that forks read.
func deletedSources(txn *badger.Txn) (map[StreamID]bool, error) {
	logs := newLeftovers(txn)
	defer logs.close()
	deleted := make(map[StreamID]bool)
	err := badgerdb.Scan(txn, []byte{KeySource}, func(key, _ []byte) error {
		// lookUp sets logs.deleted and logs.forked for this source. forked says that forks still read it.
		err := logs.lookUp(LogOfKey(key))
		if logs.deleted && logs.forked {
			deleted[LogOfKey(key)] = true
		}
		return err
	})
	return deleted, err
}
