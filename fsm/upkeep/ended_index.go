package upkeep

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// headsPerIndexStep is how many heads one step of building an index reads. A head is the stored state of a run.
const headsPerIndexStep = 1000

// IndexEnded does one step of building the index of ended runs, in which retention looks for runs to purge. That is necessary
// for a state from before the index existed, and after a restore. Runs that end in the meantime are added by their flush.
// The index has a mark that says up to which run it is complete. IndexEnded reports whether it had work.
//
// A restored state also lacks the list of the ended runs whose small segments are still to be merged, because that list is
// local to a node. So IndexEnded also finds those runs for [Chores.MergeEnded].
func (c *Chores) IndexEnded() (bool, error) {
	st := c.Store
	// There is no work if the index is complete, or if nothing was flushed to the store yet.
	if c.Ended.Whole.Load() || c.Flushed() == 0 {
		return false, nil
	}
	whole, from, err := st.EndedProgress()
	if err != nil {
		return false, err
	}
	if whole {
		c.Ended.Whole.Store(true)
		return false, nil
	}
	// The lister of segments needs a read-only transaction, so it cannot use that of the update.
	view := st.NewTransaction(false)
	defer view.Discard()
	segments := badgerdb.NewPrefixes(view, stored.KeySegment)
	defer segments.Close()
	return true, st.Update(func(txn *badger.Txn) error {
		w := stored.Writer{To: txn}
		seen := 0
		err := badgerdb.ScanFrom(txn, []byte{stored.KeyHead}, from, func(key, value []byte) (bool, error) {
			from = append(from[:0], key...)
			seen++
			if stored.IsDeleted(value) {
				return seen < headsPerIndexStep, nil
			}
			h, err := stored.DecodeHead(value)
			if err != nil {
				return false, fmt.Errorf("run %s: %w", stored.LogOfKey(key), err)
			}
			if r := (&stored.Run{Head: h}); r.Ended() {
				w.Ended(r)
				if worthMerging(firstSegments(segments, r.SID)) {
					w.Put(stored.LogKey(stored.KeyUnmerged, r.SID), nil)
					c.unmerged.added = true // tells MergeEnded that its list has grown
				}
			}
			return seen < headsPerIndexStep, w.Err
		})
		if err != nil {
			return err
		}
		// The mark has a flag and a key. The index is complete if the heads ended before this step's limit. Otherwise the next
		// step begins at the key, which is directly after the last head that was read.
		mark := stored.Encoder{}
		mark.Flag(seen < headsPerIndexStep)
		mark.Raw(append(from, 0))
		w.Put(stored.EndedMark, mark.B)
		return w.Err
	})
}
