package upkeep

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// An archived run is in a pack, which is an object in the archive, and the state has a pointer to it. A node still keeps its own
// copy of the run's events for some time. This file removes those copies, after which reads go to the archive.

// runsPerDropStep is how many runs one step of dropping checks. A flush can wait for the step.
const runsPerDropStep = 256

// copyKinds are the first bytes of those keys of a run that its pack replaces, in the order of their removal. The order matters.
// [stored.HasCopy] looks only for a run's first key of the kinds KeySegment and KeyMerged. That key is removed before the rest of
// its kind, and before the used ids and checkpoints. So a partly removed copy counts as gone.
var copyKinds = [...]byte{stored.KeyUnmerged, stored.KeySegment, stored.KeyMerged, stored.KeyUsed, stored.KeyCheckpoint}

// DropCopies does one step of removing this node's copies of runs in a pack: segments, used ids and checkpoints. It
// returns how many of the runs are done. It skips runs that have left the pack. It is fastest if the runs are sorted.
func (c *Chores) DropCopies(pack command.PackID, runs []stored.StreamID) (done int, err error) {
	batch := removalBatch{store: c.Store.DB}
	err = batch.store.View(func(txn *badger.Txn) error {
		finder := newCopyFinder(txn)
		defer finder.close()
		for ; done < min(len(runs), runsPerDropStep); done++ {
			if err := finder.add(&batch, pack, runs[done]); err != nil || batch.full() {
				return err // if the batch is full, the run can have more keys
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if len(batch.keys) == 0 {
		return done, nil
	}
	// The reclaimer frees the disk space later. Its mark in Badger makes it do so also after a restart.
	c.reclaimer.recordRemoval(batch.bytes)
	return done, errors.Join(batch.store.Remove(batch.keys), c.reclaimer.mark())
}

// copyFinder finds the keys of archived runs. All runs share its iterators, because opening one costs more than a run's keys.
type copyFinder struct {
	pointers, heads *badgerdb.Cursor
	ofRuns          [len(copyKinds)]*badgerdb.Prefixes
	ofThreads       *badgerdb.Prefixes
}

func newCopyFinder(txn *badger.Txn) *copyFinder {
	f := &copyFinder{
		pointers: badgerdb.NewCursor(txn, stored.KeyPointer), heads: badgerdb.NewCursor(txn, stored.KeyHead),
		ofThreads: badgerdb.NewPrefixes(txn, stored.KeyThreadFold),
	}
	for i, kind := range copyKinds {
		f.ofRuns[i] = badgerdb.NewPrefixes(txn, kind)
	}
	return f
}

func (f *copyFinder) close() {
	f.pointers.Close()
	f.heads.Close()
	f.ofThreads.Close()
	for _, keys := range f.ofRuns {
		keys.Close()
	}
}

// add adds the keys of a run to the batch, until it is full.
func (f *copyFinder) add(batch *removalBatch, pack command.PackID, s stored.StreamID) error {
	value, _, err := f.pointers.LookUp(stored.LogKey(stored.KeyPointer, s))
	if err != nil {
		return err
	}
	// The run has no pointer any more, or has moved to another pack. Its copy is not this call's concern.
	if p, err := stored.DecodePointer(s, value); p == nil || p.Pack != pack {
		return err
	}
	take := func(item *badger.Item) bool {
		batch.take(item)
		return !batch.full()
	}
	for i, kind := range copyKinds {
		if f.ofRuns[i].EachKey(stored.LogKey(kind, s), take); batch.full() {
			return nil
		}
	}
	value, found, err := f.heads.LookUp(stored.LogKey(stored.KeyHead, s))
	if !found || stored.IsDeleted(value) {
		return err
	}
	head, err := stored.DecodeHead(value)
	if err != nil {
		return err
	}
	// The thread's checkpoints that end in this run go, too. After the prefix, the key of such a checkpoint has one byte for
	// the kind of the projection, and then the stream id of the run.
	thread := stored.FingerprintOf(head.Thread)
	prefix := append([]byte{stored.KeyThreadFold}, thread[:]...)
	f.ofThreads.EachKey(prefix, func(item *badger.Item) bool {
		return !bytes.HasPrefix(item.Key()[len(prefix)+1:], s[:]) || take(item)
	})
	return nil
}
