package upkeep

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// droppedRuns is how many runs one step of dropping looks at. A flush can wait for the step.
const droppedRuns = 64

// DropCopies does one step of removing this node's copies of runs in a pack: segments, used ids and checkpoints. It
// returns how many of the runs are done. It skips runs that have left the pack.
func (c *Chores) DropCopies(pack event.PackID, runs []stored.StreamID) (done int, err error) {
	d := debris{store: c.Store.DB}
	for ; done < min(len(runs), droppedRuns); done++ {
		if err := d.addCopy(pack, runs[done]); err != nil {
			return 0, err
		}
		if d.full() {
			break // the run can have more keys
		}
	}
	if len(d.keys) == 0 {
		return done, nil
	}
	c.reclaimer.note(d.bytes)
	return done, errors.Join(d.store.Remove(d.keys), c.reclaimer.mark())
}

// addCopy adds the keys of a run that its pack replaces.
func (d *debris) addCopy(pack event.PackID, s stored.StreamID) error {
	var p *stored.Pointer
	var r *stored.Run
	err := d.store.View(func(txn *badger.Txn) (err error) {
		if p, err = stored.GetPointer(txn, s); err == nil {
			r, err = stored.LiveRun(txn, s)
		}
		return err
	})
	if err != nil || p == nil || p.Pack != pack {
		return err
	}
	// The order matters: see [stored.HasCopy].
	if err := d.addOf(s, stored.KeyUnmerged, stored.KeySegment, stored.KeyMerged, stored.KeyUsed, stored.KeyCheckpoint); err != nil || r == nil {
		return err
	}
	// The checkpoints of the thread that end in this run. Their keys continue with the kind and the run.
	thread := stored.FingerprintOf(r.Thread)
	prefix := append([]byte{stored.KeyThreadFold}, thread[:]...)
	return d.store.EachKey(prefix, 1<<30, func(item *badger.Item) {
		if !d.full() && bytes.HasPrefix(item.Key()[len(prefix)+1:], s[:]) {
			d.keys = append(d.keys, item.KeyCopy(nil))
			d.bytes += item.EstimatedSize()
		}
	})
}
