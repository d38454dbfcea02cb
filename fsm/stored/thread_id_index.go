package stored

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// The index of thread ids finds the threads whose ids begin with a prefix. The other keys of a thread cannot do that,
// because they begin with its hash or its last activity.
//
// A run that is created without a thread id gets a thread with the run's own id. Each run has a "name": a [KeyName] key that
// maps its id to its stream id. The name stays as long as that thread has runs, and a search reads the names too. So only the
// threads whose id is not the name of a run need a key in this index.
//
// Each node builds its own index, and exports do not contain it. The index can contain threads that no longer exist, so the
// caller must read the thread's head, with [FindThread].

// threadIDsMark is the key that says up to which thread the index is complete.
var threadIDsMark = []byte{KeyThreadID}

// updateThreadIDIndex enters a new thread into the index, or removes a thread without runs.
func (w *Writer) updateThreadIDIndex(o *Overlay, id event.ThreadID, t *ThreadChange) {
	// The overlay o has the changes that this flush writes. t.Live is the number of the thread's runs, and t.Was is 0 if it had
	// none before o. named says that o writes or removes the name that equals the thread's id. An empty entry removes the name,
	// because the id of a deleted run was forgotten.
	n, named := o.Names[event.RunID(id)]
	forgotten := named && n == NameEntry{}
	switch key := threadIDKey(id); {
	// The thread has runs and needs a key of its own: it is new and o has no name for it, or its name was just removed.
	case t.Live > 0 && (t.Was == 0 && !named || forgotten):
		w.Put(key, nil)
	// The thread has lost its last run.
	case t.Was != 0 && t.Live == 0:
		w.del(key)
	}
}

func threadIDKey(id event.ThreadID) []byte { return append([]byte{KeyThreadID}, id...) }

// IndexThreads continues to build the index, if it is not complete: for a state from before the index existed, and after
// a restore. The parameter most limits the keys that it reads. did is false if the index was complete already. Threads that
// are created in the meantime are added by their flush.
func (s *Store) IndexThreads(most int) (did bool, err error) {
	if s.threadIDs.whole {
		return false, nil
	}
	var p indexProgress
	err = s.Update(func(txn *badger.Txn) error {
		w, seen := Writer{To: txn}, 0
		p = s.threadIDs
		err := badgerdb.ScanFrom(txn, []byte{keyThreadHead}, p.from, func(key, value []byte) (bool, error) {
			// The key with a zero byte appended is the next possible key, at which the next call continues.
			p.from = append(key, 0)
			seen++
			if len(key) != len(ThreadHeadKey(Fingerprint{})) {
				return seen < most, nil // no head, but the entry of one of the thread's runs, which has the same prefix
			}
			t, err := decodeThread(value)
			if err == nil && t.Live > 0 {
				err = w.indexThreadUnlessNamed(txn, t.ID)
			}
			return seen < most, err
		})
		if err != nil {
			return err
		}
		p.whole = seen < most
		// The mark has the number of the last flush, to detect flushes of older versions: see index_progress.go.
		w.Put(threadIDsMark, p.encode(s.Flushes))
		return w.Err
	})
	if err == nil {
		s.threadIDs = p
	}
	return true, err
}

// indexThreadUnlessNamed enters a thread into the index, unless it has the id of a run.
func (w *Writer) indexThreadUnlessNamed(txn *badger.Txn, id event.ThreadID) error {
	_, err := txn.Get(NameKey(event.RunID(id)))
	if errors.Is(err, badger.ErrKeyNotFound) {
		w.Put(threadIDKey(id), nil)
		return w.Err
	}
	return err
}

// ThreadIDs returns the ids with a prefix that threads in Badger can have, in order. Some of them can be ids of only a
// run, or of threads that no longer exist. whole is false, without ids, if there are more than most, or if the index is
// not complete.
func (s *Store) ThreadIDs(txn *badger.Txn, prefix string, most int) (ids []event.ThreadID, whole bool, err error) {
	p, err := s.readMark(txn, threadIDsMark)
	if err != nil || !p.whole {
		return nil, false, err
	}
	for _, kind := range []byte{KeyName, KeyThreadID} {
		if ids = appendIDs(ids, txn, kind, prefix, most); len(ids) > most {
			return nil, false, nil
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), true, nil
}

// appendIDs appends the ids with a prefix from the keys of one kind, until there are more than most.
func appendIDs(ids []event.ThreadID, txn *badger.Txn, kind byte, prefix string, most int) []event.ThreadID {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = append([]byte{kind}, prefix...), false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid() && len(ids) <= most; it.Next() {
		// A key with only the kind is the index's mark.
		if key := it.Item().Key(); len(key) > 1 {
			ids = append(ids, event.ThreadID(key[1:]))
		}
	}
	return ids
}

// FindThread reads a thread's head, if Badger has it.
func FindThread(txn *badger.Txn, thread Fingerprint) (t ThreadHead, found bool, err error) {
	key := ThreadHeadKey(thread)
	item, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return t, false, nil
	}
	if err != nil {
		return t, false, fmt.Errorf("read %q: %w", key, err)
	}
	// A value is stored "sealed", with a checksum. Unseal checks and removes that.
	sealed, err := badgerdb.Sealed(txn, item)
	if err != nil {
		return t, false, fmt.Errorf("read %q: %w", key, err)
	}
	value, err := badgerdb.Unseal(key, sealed)
	if err == nil {
		t, err = decodeThread(value)
	}
	return t, err == nil, err
}
