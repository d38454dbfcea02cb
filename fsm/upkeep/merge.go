package upkeep

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
)

// MergeEnded rewrites the segments of one ended run as large ones. The mark is written last. From then on, readers use
// the new segments. After that, the old ones are removed.
func (c *Chores) MergeEnded() (bool, error) {
	st := c.Store
	if passed, err := c.passWhole(); passed || err != nil {
		return passed, err
	}
	s, ok, err := c.unmerged.next(st.DB)
	if !ok || err != nil {
		return false, err
	}
	var r *stored.Run
	if err := st.View(func(txn *badger.Txn) (err error) { r, err = stored.HeadRun(txn, s); return err }); err != nil {
		return false, err
	}
	dropped, err := st.Dropped(s)
	if err != nil {
		return false, err
	}
	if r == nil || dropped { // in the meantime
		return true, st.Remove([][]byte{stored.LogKey(stored.KeyUnmerged, s)})
	}
	var merged bool
	if err := st.View(func(txn *badger.Txn) error {
		k, err := stored.SegmentKind(txn, s)
		merged = k == stored.KeyMerged
		return err
	}); err != nil {
		return false, err
	}
	if !merged {
		c.Merged.Inc()
		return true, st.Merge(r)
	}
	keys, err := st.AppendKeys(nil, stored.LogKey(stored.KeySegment, s), doomedKeys)
	if err != nil {
		return false, err
	}
	if len(keys) == 0 {
		keys = append(keys, stored.LogKey(stored.KeyUnmerged, s))
	}
	return true, st.Remove(keys)
}

// passWhole removes the next ended runs from the list if they have only one segment, because nothing can be merged.
func (c *Chores) passWhole() (bool, error) {
	var marks [][]byte
	for len(marks) < doomedKeys {
		s, ok, err := c.unmerged.next(c.Store.DB)
		if err != nil {
			return false, err
		}
		if !ok {
			break
		}
		segments, err := c.Store.AppendKeys(nil, stored.LogKey(stored.KeySegment, s), 2)
		if err != nil {
			return false, err
		}
		if len(segments) != 1 {
			break
		}
		marks = append(marks, stored.LogKey(stored.KeyUnmerged, s))
		c.unmerged.done()
	}
	if len(marks) == 0 {
		return false, nil
	}
	return true, c.Store.Remove(marks)
}
