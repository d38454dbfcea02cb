package stored

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A run with a caller is a child that another run has created, in a thread of its own. A root thread is one whose newest run has no
// caller. The index of root threads lists them by their activity and by their ids, so that a list that hides children need not read
// their threads. The index has the thread of a child, too, if a user has started the newest run there. Its entries are only
// candidates for such a list.
//
// An overlay has the changes that are in memory, until a flush writes them to Badger.
//
// Each node builds its own index, and exports do not contain it. An older version can have left outdated entries. So
// building first removes all entries, and flushes add none meanwhile.

// rootThreadsMark is the key that says how much of the index exists.
var rootThreadsMark = []byte{keyRootMark}

// RootActivityKey is [ActivityKey] in the index of root threads.
func RootActivityKey(t event.Time, thread Fingerprint) []byte {
	key := ActivityKey(t, thread)
	key[0] = KeyRootActivity
	return key
}

func rootIDKey(id event.ThreadID) []byte { return append([]byte{keyRootID}, id...) }

// ChildThreads returns the threads of an overlay whose newest run has a caller, if the overlay also has that run.
func ChildThreads(o *Overlay) map[event.ThreadID]bool {
	children := make(map[event.ThreadID]bool)
	for _, r := range o.Runs {
		if r == nil || r.Caller() == "" {
			continue
		}
		// t.Next is the ordinal that the thread's next run gets. So this compares r with the thread's newest run.
		if t := o.Threads[r.Thread]; t != nil && t.Next == r.Ordinal+1 {
			children[r.Thread] = true
		}
	}
	return children
}

// isStoredChild reports whether the newest run of a thread in Badger has a caller.
func isStoredChild(txn *badger.Txn, t *ThreadHead) (bool, error) {
	if !event.IsCallThread(t.ID) {
		return false, nil // the id does not have the form of a child's thread
	}
	// A Place is a position in a thread. The last one names the newest run, unless that run is deleted (Gone).
	p, err := GetPlace(txn, Place{FingerprintOf(t.ID), t.Next - 1})
	if err != nil || p.Gone() {
		return false, err
	}
	r, err := HeadRun(txn, p.SID)
	return r != nil && r.Caller() != "", err
}

// rootThreads writes the changes of the index that follow from an overlay. txn shows the state before the overlay.
func (w *Writer) rootThreads(txn *badger.Txn, o *Overlay) error {
	children := ChildThreads(o)
	for id, t := range o.Threads {
		fp := FingerprintOf(id)
		// was: the index had the thread before this overlay. is: it must have it afterwards. Both are corrected below. t.Was is the
		// thread's time of activity before the overlay, or 0 if it had no runs. t.Live is the number of its runs.
		was, is := t.Was != 0, t.Live > 0 && !children[id]
		var err error
		// The thread of a call is usually not in the index, so check. Deleting an entry that does not exist would leave a
		// delete marker in Badger, which each list would have to pass.
		if was && event.IsCallThread(id) {
			_, was, err = badgerdb.LookUp(txn, rootIDKey(id))
		}
		// children knows only the runs of the overlay. If the thread's newest run is older than the overlay, read it from
		// Badger.
		if _, newestInOverlay := o.Places[Place{fp, t.Next - 1}]; is && !newestInOverlay && err == nil {
			var isChild bool
			isChild, err = isStoredChild(txn, &t.ThreadHead)
			is = !isChild
		}
		if err != nil {
			return err
		}
		w.updateRootThread(id, fp, rootChange{was: was, is: is, oldActivity: t.Was, activity: t.Activity})
	}
	return w.Err
}

// rootChange says whether the index has a thread before and after an overlay, and with which time of activity.
type rootChange struct {
	was, is               bool
	oldActivity, activity event.Time
}

// updateRootThread writes and deletes the entries of one thread.
func (w *Writer) updateRootThread(id event.ThreadID, fp Fingerprint, c rootChange) {
	if c.was && (!c.is || c.oldActivity != c.activity) {
		w.del(RootActivityKey(c.oldActivity, fp))
	}
	if c.is && (!c.was || c.oldActivity != c.activity) {
		w.Put(RootActivityKey(c.activity, fp), []byte(id))
	}
	switch {
	case c.was && !c.is:
		w.del(rootIDKey(id))
	case c.is && !c.was:
		w.Put(rootIDKey(id), nil)
	}
}

// rootPhases has the kinds of keys that building reads, in its order. The first two phases remove the old entries of the index. The
// third reads the heads of threads, and enters them.
var rootPhases = []byte{KeyRootActivity, keyRootID, keyThreadHead}

// keepsRootThreads reports whether flushes write the index. They do so from the last phase of building on. s.roots is the
// progress of building: from is the key at which it continues, and the first byte of that key tells the phase.
func (s *Store) keepsRootThreads() bool {
	return len(s.roots.from) > 0 && s.roots.from[0] == keyThreadHead
}

// IndexRootThreads continues to build the index, if it is not complete: for a new state, for one that an older version has
// written, and after a restore. The parameter most limits the keys that it reads. did is false if the index was complete already.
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
			progress.from, seen = append(slices.Clone(key), 0), seen+1
			return seen < most, w.buildRoot(txn, key, value)
		})
		if err != nil {
			return err
		}
		// Fewer than most keys means that this phase is done. The index is whole after the last phase. Otherwise the next
		// one begins.
		if progress.whole = seen < most && kind == keyThreadHead; seen < most && !progress.whole {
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

// HasRootThreads reports whether the index is complete.
func (s *Store) HasRootThreads(txn *badger.Txn) (bool, error) {
	p, err := s.readMark(txn, rootThreadsMark)
	return p.whole, err
}

// RootThreadIDs returns the ids in the index that begin with prefix, like [Store.ThreadIDs]. The index must be complete. whole
// says that ids has all of them. If there are more than most, ids is nil and whole is false.
func RootThreadIDs(txn *badger.Txn, prefix string, most int) (ids []event.ThreadID, whole bool) {
	if ids = appendIDs(nil, txn, keyRootID, prefix, most); len(ids) > most {
		return nil, false
	}
	return ids, true
}
