package stored

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// A root thread is one whose newest run is no child. Their index (root_thread_index.go) lets a list of threads skip the children.
//
// This file builds that index, in small steps. Each node does that itself: for a new state, after a restore, and after an older
// version has run. That version can have left outdated entries. So building first removes all entries, and flushes add none
// meanwhile.
//
// Store.roots has the progress. Its field from is the key at which building continues, and the first byte of that key tells the phase.

// rootThreadsMark is the key under which the progress is stored.
var rootThreadsMark = []byte{keyRootMark}

// rootPhases has the kinds of keys that building reads, in its order. The first two phases remove the old entries of the index. The
// third reads the heads of threads, and enters them.
var rootPhases = []byte{KeyRootActivity, keyRootID, keyThreadHead}

// keepsRootThreads reports whether flushes write the index. They do so from the last phase on.
func (s *Store) keepsRootThreads() bool {
	return len(s.roots.from) > 0 && s.roots.from[0] == keyThreadHead
}

// IndexRootThreads does the next step of building, and reads at most most keys. did is false if the index was complete already.
func (s *Store) IndexRootThreads(most int) (did bool, err error) {
	if s.roots.whole {
		return false, nil
	}
	progress := s.roots
	if len(progress.from) == 0 {
		progress.from = []byte{rootPhases[0]}
	}
	err = s.Update(func(txn *badger.Txn) error {
		w, seen, kind := Writer{To: txn}, 0, progress.from[0]
		err := badgerdb.ScanFrom(txn, []byte{kind}, progress.from, func(key, value []byte) (bool, error) {
			// With a zero byte appended, the key is the smallest one after this key.
			progress.from = append(slices.Clone(key), 0)
			seen++
			return seen < most, w.buildRoot(txn, key, value)
		})
		if err != nil {
			return err
		}
		phaseIsDone := seen < most
		switch {
		case phaseIsDone && kind == keyThreadHead:
			progress.whole = true
		case phaseIsDone:
			progress.from = []byte{rootPhases[slices.Index(rootPhases, kind)+1]}
		}
		// The mark also has the number of the last flush. That shows later whether an older version has flushed without the
		// index.
		w.Put(rootThreadsMark, progress.encode(s.Flushes))
		return w.Err
	})
	if err == nil {
		s.roots = progress
	}
	return true, err
}

// buildRoot does the work of building for one key: it deletes an old entry of the index, or enters a thread that is a root.
func (w *Writer) buildRoot(txn *badger.Txn, key, value []byte) error {
	if key[0] != keyThreadHead {
		w.del(key)
		return w.Err
	}
	if len(key) != len(ThreadHeadKey(Fingerprint{})) {
		return nil // the longer keys of this kind are the positions of the thread's runs
	}
	t, err := decodeThread(value)
	if err != nil || t.Live == 0 {
		return err
	}
	if isChild, err := isStoredChild(txn, &t); isChild || err != nil {
		return err
	}
	w.Put(RootActivityKey(t.Activity, Fingerprint(key[1:])), []byte(t.ID))
	w.Put(rootIDKey(t.ID), nil)
	return w.Err
}
