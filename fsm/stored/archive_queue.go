package stored

import (
	"encoding/binary"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// The leader moves ended runs into packs, which are objects in the archive's bucket. The index of waiting runs is the queue for
// that: it has the ended runs that are in no pack, sorted by their end. It belongs to this node. Flushes keep it current from the
// time at which the archive is first enabled. Older runs, and the runs of a state that came from a snapshot or a backup, are added
// when the index is first needed: see [Store.IndexWaiting].
//
// A head is the stored state of a run. A pointer says where in a pack an archived run is.

// waitingMark is the key of the index's progress: whether the index is complete, and at which head the scan goes on.
var waitingMark = []byte{keyWaiting}

func waitingKey(r *Run) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{keyWaiting}, uint64(r.EndedAt)), r.SID[:]...)
}

// SetWaiting records whether an ended run waits for a pack.
func (o *Overlay) SetWaiting(r *Run, waits bool) {
	if o.waiting == nil {
		o.waiting = make(map[string]bool)
	}
	o.Grow(32) // about the bytes that this key adds to the next flush
	o.waiting[string(waitingKey(r))] = waits
}

// archive writes the archive's state and the changes of the index.
func (w *Writer) archive(o *Overlay) {
	if o.Archive != nil {
		w.Put(archiveKey, o.Archive.Encode())
	}
	for key, waits := range o.waiting {
		if waits {
			w.Put([]byte(key), nil)
		} else {
			w.del([]byte(key))
		}
	}
}

// WaitingIndexed reports whether the index is complete. If not, from is the head at which building it continues.
func WaitingIndexed(txn *badger.Txn) (whole bool, from []byte, err error) {
	value, found, err := badgerdb.LookUp(txn, waitingMark)
	if !found {
		return false, nil, err
	}
	d := Decoder{encoding.Read(value)}
	return d.Flag(), d.Rest(), nil
}

// IndexWaiting reads up to limit heads and adds the waiting runs among them to the index. Only the flusher can call it.
func (st *Store) IndexWaiting(limit int) error {
	return st.Update(func(txn *badger.Txn) error {
		whole, from, err := WaitingIndexed(txn)
		if whole || err != nil {
			return err
		}
		w := Writer{To: txn}
		err = badgerdb.ScanFrom(txn, []byte{KeyHead}, from, func(key, value []byte) (bool, error) {
			// The key with a zero byte appended is the next possible key, at which the next call continues.
			from = append(key, 0)
			limit--
			if IsDeleted(value) {
				return limit > 0, nil
			}
			h, err := DecodeHead(value)
			if r := (&Run{Head: h}); err == nil && r.Ended() {
				var p *Pointer
				// A run with a pointer is in a pack already.
				if p, err = GetPointer(txn, r.SID); p == nil {
					w.Put(waitingKey(r), nil)
				}
			}
			return limit > 0, err
		})
		if err != nil {
			return err
		}
		// If the limit is not used up, the scan has reached the last head, and the index is complete.
		w.Put(waitingMark, append(encoding.AppendFlag(nil, limit > 0), from...))
		return w.Err
	})
}

// EachWaiting calls f with at most limit waiting runs, in the order of their ends.
func EachWaiting(txn *badger.Txn, limit int, f func(*Run)) error {
	// The scan begins after waitingMark, which has the same first byte. Each round reads as many runs as one pack can have.
	for from := []byte{keyWaiting, 0}; limit > 0; {
		var sids []StreamID
		err := badgerdb.ScanFrom(txn, []byte{keyWaiting}, from, func(key, _ []byte) (bool, error) {
			// The run's stream id follows the key's kind (1 byte) and the time (8 bytes).
			sids, from = append(sids, StreamID(key[9:])), append(key, 0)
			return len(sids) < command.MaxPackRuns, nil
		})
		if err != nil || len(sids) == 0 {
			return err
		}
		// Badger can bring a deleted key back, so the index is only a hint. A run waits only if it still exists and has no
		// pointer.
		pointers, errPointers := LookUpLogs(txn, KeyPointer, sids)
		liveRun, err := LiveRuns(txn, sids)
		if err = errors.Join(errPointers, err); err != nil {
			return err
		}
		for _, sid := range sids {
			if r, err := liveRun(sid); err != nil {
				return err
			} else if r != nil && len(pointers[sid]) == 0 && limit > 0 {
				f(r)
				limit--
			}
		}
	}
	return nil
}
