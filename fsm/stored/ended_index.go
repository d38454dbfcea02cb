package stored

import (
	"encoding/binary"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Retention finds the runs to purge in the index of ended runs, which has two parts. Runs without their own retention time
// are sorted by their end. Runs with their own retention time are sorted by the end of that time. The index only says which
// runs to check: the caller then reads the run itself. So an outdated entry does no harm. Each node builds its own index,
// and exports do not contain it.
const (
	EndedByEnd  = 0 // the part with the runs that follow the cluster's retention
	EndedByTerm = 1 // the part with the runs that have their own retention time, their "term"
)

// EndedKey returns the key of an ended run in the index, or nil if the run is kept for ever.
func EndedKey(r *Run) []byte {
	part, at := byte(EndedByEnd), r.EndedAt
	if r.RetainMs != nil {
		if *r.RetainMs < 0 {
			return nil
		}
		part, at = EndedByTerm, r.EndedAt+event.Time(*r.RetainMs)
	}
	key := binary.BigEndian.AppendUint64([]byte{KeyEnded, part}, uint64(at))
	return append(key, r.SID[:]...)
}

// EndedTime returns the time by which an entry is sorted. It follows the key's kind and the part.
func EndedTime(key []byte) event.Time { return event.Time(binary.BigEndian.Uint64(key[2:10])) }

// EndedSince returns the lowest key that later flushes can add to the part [EndedByTerm]. A run that ends later has its key at
// or after the present time of the log. Only a change of a run's retention time can add a lower key. A search that is further
// ahead goes back to this key to find the new runs. index is the last log entry that txn has.
func EndedSince(txn *badger.Txn) (from []byte, index uint64, err error) {
	mt, err := readMeta(txn)
	return binary.BigEndian.AppendUint64([]byte{KeyEnded, EndedByTerm}, uint64(mt.Now)), mt.Index, err
}

// Ended enters an ended run into the index by which retention finds it.
func (w *Writer) Ended(r *Run) {
	if key := EndedKey(r); key != nil {
		w.Put(key, []byte(r.ID))
	}
}

// EndedMark is the key that says up to which run the index of ended runs is complete.
var EndedMark = []byte{KeyEnded}

// EndedProgress reports whether the index is complete (whole). A node builds it from the stored runs, in their order. If it is
// not complete, from says at which run the building continues.
func (st *Store) EndedProgress() (whole bool, from []byte, err error) {
	err = st.View(func(txn *badger.Txn) error {
		value, found, err := badgerdb.LookUp(txn, EndedMark)
		if err != nil || !found {
			return err
		}
		d := Decoder{encoding.Read(value)}
		whole, from = d.Flag(), d.Rest()
		return nil
	})
	return whole, from, err
}
