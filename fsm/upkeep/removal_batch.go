package upkeep

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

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
