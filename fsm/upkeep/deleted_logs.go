package upkeep

import (
	"errors"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// The deletion of a log (a run or a stream) only overwrites its head, and writes a key that marks it as "doomed". The sweeps in
// this file remove the other keys later, in small steps. Further sweeps remove the last keys of forgotten runs, whose ids are
// free again, and the old part of the change feed. Each sweep does one step, and reports whether it has removed something.

// keysPerStep is how many keys of deleted logs one step removes.
const keysPerStep = 1000

// removalBatch contains the keys that one step removes, and their approximate number of bytes.
type removalBatch struct {
	store *badgerdb.DB
	keys  [][]byte
	bytes int64
}

func (d *removalBatch) full() bool { return len(d.keys) >= keysPerStep }

// add adds the keys under a prefix until the batch is full.
func (d *removalBatch) add(prefix []byte) error {
	return d.store.EachKey(prefix, keysPerStep-len(d.keys), d.take)
}

func (d *removalBatch) take(item *badger.Item) {
	d.keys = append(d.keys, item.KeyCopy(nil))
	d.bytes += item.EstimatedSize()
}

// addOf adds the keys of a log that have these kinds.
func (d *removalBatch) addOf(s stored.StreamID, kinds ...byte) error {
	for _, kind := range kinds {
		if err := d.add(stored.LogKey(kind, s)); err != nil {
			return err
		}
	}
	return nil
}

// addThreadCheckpoints adds the checkpoints and the stored summary of a deleted run's thread, because they contain the run's
// text. A checkpoint is the saved state of a projection.
//
// mark is the first byte of the key that marks the run for this sweep. The value of that key is the hash of the thread. If the
// value has no hash, as in the marks of older versions, nothing is added.
func (d *removalBatch) addThreadCheckpoints(mark byte, s stored.StreamID) error {
	var thread []byte
	err := d.store.View(func(txn *badger.Txn) (err error) {
		thread, err = badgerdb.Get(txn, stored.LogKey(mark, s))
		return err
	})
	if err != nil || len(thread) != len(stored.Fingerprint{}) {
		return err
	}
	if err := d.add(append([]byte{stored.KeyThreadSum}, thread...)); err != nil {
		return err
	}
	return d.add(append([]byte{stored.KeyThreadFold}, thread...))
}

// sweep does one step for a backlog, which is the list of the logs that have one kind of mark. For each log, addKeys adds the
// bulk of its keys, in as many steps as that takes. When none are left, lastKeys returns the final ones. These include the mark,
// so the log stays in the backlog until all else is gone.
func (c *Chores) sweep(b *backlog, addKeys func(*removalBatch, stored.StreamID) error, lastKeys func(*badgerdb.DB, stored.StreamID) ([][]byte, error)) (bool, error) {
	d := removalBatch{store: c.Store.DB}
	// A step ends when its batch is full, or when the time for maintenance is over (c.until; zero: no limit). It continues until
	// it has found at least one key, so that it always makes progress.
	for !d.full() && (len(d.keys) == 0 || c.until.IsZero() || time.Now().Before(c.until)) {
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
	// The reclaimer frees the disk space later. After large removals, reclaimer.mark stores a reminder of that work, so that a
	// restart does not forget it. That key has nothing to do with the marks of logs.
	c.reclaimer.recordRemoval(d.bytes)
	return true, errors.Join(d.store.Remove(d.keys), c.reclaimer.mark())
}

// SweepDoomed removes keys of deleted runs. Older views can still read them, because they hold a transaction.
func (c *Chores) SweepDoomed() (bool, error) {
	return c.sweep(&c.doomed, func(d *removalBatch, s stored.StreamID) error {
		err := d.addOf(s, stored.KeySegment, stored.KeyMerged, stored.KeyUsed, stored.KeyProducer, stored.KeySpan, stored.KeyMetadata, stored.KeyCheckpoint, stored.KeyUnmerged, stored.KeyOpenRun, stored.KeyPointer)
		if err != nil {
			return err
		}
		return d.addThreadCheckpoints(stored.KeyDoomed, s)
	}, markOf(stored.KeyDoomed))
}

// SweepForgotten removes the last keys of forgotten runs, such as the head that says that the run is deleted. It first lets
// SweepDoomed finish. Otherwise a run's other keys could still be there, with no head to show that they belong to a deleted run.
func (c *Chores) SweepForgotten() (bool, error) {
	if did, err := c.SweepDoomed(); did || err != nil {
		return did, err
	}
	return c.sweep(&c.forgotten, func(d *removalBatch, _ stored.StreamID) error {
		// A forgotten run has only last keys, whose size sweep does not count. So add no key here, but an estimate of that size.
		d.bytes += forgottenBytes
		return nil
	}, func(_ *badgerdb.DB, s stored.StreamID) ([][]byte, error) {
		return [][]byte{stored.LogKey(stored.KeyHead, s), stored.LogKey(stored.KeySource, s), stored.LogKey(stored.KeyForgotten, s)}, nil
	})
}

// forgottenBytes is about what the tombstones of a run take in Badger.
const forgottenBytes = 160

// markOf returns a log's mark, which is the last of its keys to be removed.
func markOf(kind byte) func(*badgerdb.DB, stored.StreamID) ([][]byte, error) {
	return func(_ *badgerdb.DB, s stored.StreamID) ([][]byte, error) {
		return [][]byte{stored.LogKey(kind, s)}, nil
	}
}

// SweepFolds is for deleted runs whose records must stay, because forks still read them. It removes only the checkpoints of
// their threads.
func (c *Chores) SweepFolds() (bool, error) {
	return c.sweep(&c.folds, func(d *removalBatch, s stored.StreamID) error {
		return d.addThreadCheckpoints(stored.KeyDoomedFolds, s)
	}, markOf(stored.KeyDoomedFolds))
}

// SweepStream removes keys of deleted streams.
func (c *Chores) SweepStream() (bool, error) {
	return c.sweep(&c.streams, func(d *removalBatch, s stored.StreamID) error {
		return d.addOf(s, stored.KeySegment, stored.KeyProducer)
	}, lastKeysOfStream)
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

// SweepChanges trims the change feed. It removes the segments that have only changes before the first one that is kept.
func (c *Chores) SweepChanges() (bool, error) {
	st := c.Store
	// The first kept change is read from Badger. The value in memory can be higher, but a crash could lose it.
	first, err := st.FirstChange()
	if first == c.swept || err != nil { // c.swept is the offset up to which the feed is trimmed already
		return false, err
	}
	keys, err := st.AppendKeys(nil, stored.LogKey(stored.KeySegment, stored.ChangesID), keysPerStep)
	if err != nil {
		return false, err
	}
	// A segment ends where the next one begins. The last segment stays.
	n := 0
	for n+1 < len(keys) && stored.KeyOffset(keys[n+1]) <= first {
		n++
	}
	if n == 0 {
		c.swept = first
		return false, nil
	}
	return true, st.Remove(keys[:n])
}
