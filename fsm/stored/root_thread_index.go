package stored

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A child run has a caller, and a thread of its own. A list of threads that hides children should not have to read all these
// threads. So each node has an index of root threads, which are those whose newest run has no caller. A child's thread is in it,
// too, if a user has started the newest run there, so a list must still check each entry.
//
// A root thread has two entries: one by the time of its last activity, and one by its id. This file reads the index, and updates it
// with each flush. root_thread_index_build.go builds it.

// RootActivityKey is [ActivityKey] in the index of root threads.
func RootActivityKey(t event.Time, thread Fingerprint) []byte {
	key := ActivityKey(t, thread)
	key[0] = KeyRootActivity
	return key
}

func rootIDKey(id event.ThreadID) []byte { return append([]byte{keyRootID}, id...) }

// HasRootThreads reports whether the index is complete.
func (s *Store) HasRootThreads(txn *badger.Txn) (bool, error) {
	p, err := s.readMark(txn, rootThreadsMark)
	return p.whole, err
}

// RootThreadIDs returns the ids in the index that begin with prefix, like [Store.ThreadIDs]. The index must be complete. If there
// are more than most, it returns nil and false.
func RootThreadIDs(txn *badger.Txn, prefix string, most int) (ids []event.ThreadID, fits bool) {
	if ids = appendIDs(nil, txn, keyRootID, prefix, most); len(ids) > most {
		return nil, false
	}
	return ids, true
}

// writeRootThreads writes the changes of the index that follow from an overlay. txn shows the state before the overlay.
func (w *Writer) writeRootThreads(txn *badger.Txn, o *Overlay) error {
	children := ChildThreads(o)
	for id, t := range o.Threads {
		fp := FingerprintOf(id)
		was, err := wasRootThread(txn, id, t)
		if err != nil {
			return err
		}
		is := t.Live > 0 && !children[id] // Live counts the thread's runs
		// children knows only the runs of the overlay. If the thread's newest run is older, read it from Badger.
		if _, newestInOverlay := o.Positions[Position{fp, t.Next - 1}]; is && !newestInOverlay {
			isChild, err := isStoredChild(txn, &t.ThreadHead)
			if err != nil {
				return err
			}
			is = !isChild
		}
		w.updateRootThread(id, fp, rootChange{was: was, is: is, oldActivity: t.Was, activity: t.Activity})
	}
	return w.Err
}

// wasRootThread reports whether the index has a changed thread before the flush.
func wasRootThread(txn *badger.Txn, id event.ThreadID, t *ThreadChange) (bool, error) {
	if t.Was == 0 { // Was is the thread's former time of activity. 0: it had no runs
		return false, nil
	}
	if !childrun.IsCallThread(id) {
		return true, nil
	}
	// A child's thread is usually not in the index, so check. Deleting an entry that does not exist would leave a delete marker in
	// Badger, which each list would have to pass.
	_, found, err := badgerdb.LookUp(txn, rootIDKey(id))
	return found, err
}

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
	if !childrun.IsCallThread(t.ID) {
		return false, nil // the id does not have the form of a child's thread
	}
	// The last position of a thread names the newest run, unless that run is deleted (Gone).
	p, err := GetOccupant(txn, Position{FingerprintOf(t.ID), t.Next - 1})
	if err != nil || p.Gone() {
		return false, err
	}
	r, err := HeadRun(txn, p.SID)
	return r != nil && r.Caller() != "", err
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
