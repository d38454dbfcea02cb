package upkeep

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// The deletion of a log (a run or a stream) only overwrites its head, and writes a "mark": a key that says that the log is doomed.
// The sweeps in this file remove its other keys later. Each call does one small step, and reports whether it has removed something.

// SweepDoomed removes keys of deleted runs. Older views can still read them, because they hold a transaction.
func (c *Chores) SweepDoomed() (bool, error) {
	addKeys := func(d *removalBatch, s stored.StreamID) error {
		err := d.addOf(s, stored.KeySegment, stored.KeyMerged, stored.KeyUsed, stored.KeyProducer, stored.KeySpan,
			stored.KeyMetadata, stored.KeyCheckpoint, stored.KeyUnmerged, stored.KeyOpenRun, stored.KeyPointer)
		if err != nil {
			return err
		}
		return d.addThreadCheckpoints(stored.KeyDoomed, s)
	}
	return c.sweep(&c.doomed, addKeys, onlyMark(stored.KeyDoomed))
}

// SweepFolds is for deleted runs whose records must stay, because forks still read them. It removes only the checkpoints of
// their threads.
func (c *Chores) SweepFolds() (bool, error) {
	addKeys := func(d *removalBatch, s stored.StreamID) error {
		return d.addThreadCheckpoints(stored.KeyDoomedFolds, s)
	}
	return c.sweep(&c.folds, addKeys, onlyMark(stored.KeyDoomedFolds))
}

// forgottenBytes is about what the tombstones of a run take in Badger.
const forgottenBytes = 160

// SweepForgotten removes the last keys of runs whose ids are free again, such as the head that says that the run is deleted.
func (c *Chores) SweepForgotten() (bool, error) {
	// SweepDoomed must finish first. Otherwise keys of a run could be left, with no head to show that the run is deleted.
	if did, err := c.SweepDoomed(); did || err != nil {
		return did, err
	}
	// There are only last keys, whose size sweep does not count.
	addSizeOnly := func(d *removalBatch, _ stored.StreamID) error {
		d.bytes += forgottenBytes
		return nil
	}
	lastKeys := func(_ *badgerdb.DB, s stored.StreamID) ([][]byte, error) {
		return [][]byte{stored.LogKey(stored.KeyHead, s), stored.LogKey(stored.KeySource, s), stored.LogKey(stored.KeyForgotten, s)}, nil
	}
	return c.sweep(&c.forgotten, addSizeOnly, lastKeys)
}

// SweepStream removes keys of deleted streams.
func (c *Chores) SweepStream() (bool, error) {
	addKeys := func(d *removalBatch, s stored.StreamID) error {
		return d.addOf(s, stored.KeySegment, stored.KeyProducer)
	}
	return c.sweep(&c.streams, addKeys, lastKeysOfStream)
}

// lastKeysOfStream returns the keys of a deleted stream that are removed last, in one step: its mark, its head, its expiry, its
// count of forks, and the tombstone of its name, unless another stream has this name now.
func lastKeysOfStream(d *badgerdb.DB, sid stored.StreamID) (keys [][]byte, err error) {
	keys = append(keys, stored.LogKey(stored.KeyDoomedStream, sid), stored.LogKey(stored.KeyStream, sid), stored.LogKey(stored.KeyExpiring, sid), stored.LogKey(stored.KeySource, sid))
	err = d.View(func(txn *badger.Txn) error {
		// The value of the mark is the stream's name.
		value, err := badgerdb.Get(txn, keys[0])
		if err != nil {
			return err
		}
		key := stored.StreamNameKey(event.StreamName(value))
		value, found, err := badgerdb.LookUp(txn, key)
		if err != nil || !found {
			return err
		}
		n, err := stored.DecodeName(value)
		if err == nil && n.Deleted && n.SID == sid {
			keys = append(keys, key)
		}
		return err
	})
	return keys, err
}

// onlyMark is the lastKeys of a sweep that ends with just the log's mark.
func onlyMark(kind byte) func(*badgerdb.DB, stored.StreamID) ([][]byte, error) {
	return func(_ *badgerdb.DB, s stored.StreamID) ([][]byte, error) {
		return [][]byte{stored.LogKey(kind, s)}, nil
	}
}

// sweep does one step for a backlog, which is the list of the logs that have one kind of mark. For each log, addKeys adds the
// bulk of its keys, in as many steps as that takes. When none are left, lastKeys returns the final ones. These include the mark,
// so the log stays in the backlog until all else is gone.
func (c *Chores) sweep(b *backlog, addKeys func(*removalBatch, stored.StreamID) error, lastKeys func(*badgerdb.DB, stored.StreamID) ([][]byte, error)) (bool, error) {
	d := removalBatch{store: c.Store.DB}
	// The time limit applies only once there is a key, so that each step makes progress.
	for !d.full() && (len(d.keys) == 0 || c.hasTimeLeft()) {
		s, ok, err := b.next(d.store)
		if err != nil {
			return false, err
		}
		if !ok {
			break
		}
		if err := addKeys(&d, s); err != nil {
			return false, err
		}
		if d.full() {
			break // there can be more
		}
		end, err := lastKeys(d.store, s)
		if err != nil {
			return false, err
		}
		d.keys = append(d.keys, end...)
		b.done()
	}
	if len(d.keys) == 0 {
		return false, nil
	}
	// The reclaimer frees the disk space later. After large removals, it stores a reminder of that work for a restart.
	c.reclaimer.recordRemoval(d.bytes)
	return true, errors.Join(d.store.Remove(d.keys), c.reclaimer.mark())
}
