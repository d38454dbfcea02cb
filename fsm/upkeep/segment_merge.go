package upkeep

import (
	"bytes"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// A segment is a value in Badger with consecutive records of a run. Each flush writes new segments, so a run that streams for a
// long time has many small ones. After the run has ended, this file rewrites them as a few large, compressed ones. A flush marks
// such a run with a key of the kind stored.KeyUnmerged. This mark is removed when the run needs no more merging.
//
// The work is divided into steps. A step is one call of [Chores.MergeEnded], and one transaction.

const (
	// smallSegment is the mean stored size of a run's segments up to which they are merged. Larger segments are in the value
	// log and compress well. A copy of them, such as that of a picture, would cost more space than it saves.
	smallSegment = 2 << 10
	// mergedAtOnce limits a step: when its runs have this many stored bytes, it takes no further run.
	mergedAtOnce = 512 << 10
)

// MergeEnded rewrites the small segments of some ended runs as large ones, in one transaction. A long run takes several
// steps. Readers use the new segments of a run when all are written. The old ones are removed then, or in later steps.
// MergeEnded reports whether it has found work.
func (c *Chores) MergeEnded() (bool, error) {
	first, ok, err := c.unmerged.next(c.Store.DB)
	if !ok || err != nil {
		return false, err
	}
	view := c.Store.NewTransaction(false)
	defer view.Discard()
	step := mergeStep{view: view, segments: badgerdb.NewPrefixes(view, stored.KeySegment), progress: &c.merging}
	defer step.segments.Close()
	err = c.Store.Update(func(txn *badger.Txn) error {
		step.writer = stored.Writer{To: txn, Packer: c.Store.Packer}
		if err := c.mergeFrom(first, &step); err != nil {
			return err
		}
		for _, key := range step.old.keys {
			if err := txn.Delete(key); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		c.Merged.Add(float64(step.merged))
	}
	return true, err
}

// mergeFrom adds runs to a step, beginning with s, until the step is full or its time is over. That time is the share of a
// maintenance interval (c.Every) that maintenance gets under load. It counts from this call, not from the start of the interval.
// Otherwise other slow tasks could use it up, and each transaction, with its sync, would merge only one run.
func (c *Chores) mergeFrom(s stored.StreamID, step *mergeStep) error {
	for began := time.Now(); ; {
		if done, err := step.add(s); !done || err != nil {
			return err
		}
		// The run is finished. Remove its mark with this step, and let the search for marks go on after it.
		step.old.keys = append(step.old.keys, stored.LogKey(stored.KeyUnmerged, s))
		c.unmerged.done()
		if step.old.full() || step.old.bytes >= mergedAtOnce || time.Since(began) >= c.Every/loadedShare {
			return nil
		}
		next, ok, err := c.unmerged.next(c.Store.DB)
		// If the search for marks has wrapped around, it finds the runs of this step again, because their marks are removed
		// only when the step commits.
		if !ok || bytes.Compare(next[:], s[:]) <= 0 {
			return err
		}
		s = next
	}
}

// mergeStep is one transaction of [Chores.MergeEnded].
type mergeStep struct {
	view     *badger.Txn // the store before the step
	segments *badgerdb.Prefixes
	progress *stored.Merging // how far earlier steps have come in a long run
	writer   stored.Writer
	old      removalBatch // the keys that the step deletes: old segments, and marks
	merged   int          // the number of runs whose merge the step has completed
}

// add writes at most one segment of a run. It reports whether the run needs no further step.
func (m *mergeStep) add(s stored.StreamID) (done bool, err error) {
	old := firstSegments(m.segments, s)
	kind, err := stored.SegmentKind(m.view, s)
	if err != nil {
		return false, err
	}
	// If the merged segments are complete already, an earlier step has written them, and only old segments are left to remove.
	if kind != stored.KeyMerged {
		if !worthMerging(old) {
			return true, nil
		}
		r, err := localRun(m.view, s)
		if r == nil || err != nil {
			return true, err
		}
		// Step writes the run's next large segment. With the last one, the kind of the run's segments becomes KeyMerged.
		if complete, err := m.progress.Step(m.view, &m.writer, r); !complete || err != nil {
			return false, err
		}
		m.merged++
	}
	m.old.keys, m.old.bytes = append(m.old.keys, old.keys...), m.old.bytes+old.bytes
	// A full batch may not have all old segments of the run.
	return !old.full(), nil
}

// firstSegments returns as many of a run's unmerged segments as one step removes.
func firstSegments(segments *badgerdb.Prefixes, s stored.StreamID) (d removalBatch) {
	segments.EachKey(stored.LogKey(stored.KeySegment, s), func(item *badger.Item) bool {
		d.take(item)
		return !d.full()
	})
	return d
}

func worthMerging(segments removalBatch) bool {
	count := int64(len(segments.keys))
	return count > 1 && segments.bytes <= count*smallSegment
}

// localRun returns a run, or nil if it was deleted or is only in the archive.
func localRun(txn *badger.Txn, s stored.StreamID) (*stored.Run, error) {
	if dropped, err := stored.OnlyArchived(txn, s); dropped || err != nil {
		return nil, err
	}
	return stored.LiveRun(txn, s)
}
