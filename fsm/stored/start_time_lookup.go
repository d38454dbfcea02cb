package stored

import (
	"encoding/binary"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
)

// Lists can filter runs by their start time. Heads are sorted by creation, so a binary search finds the bounds without an index.

// maxDeletedProbed is how many deleted runs in a row [StartedFrom] looks through in one step.
const maxDeletedProbed = 100

// StartedFrom returns the stream id of a run that started at t or later. All runs with a higher id did so, too, because log time
// never goes back. It is usually one of the first such runs, but many deleted runs can make the search miss earlier ones. The
// result is zero if the search finds none. index is the applied index of txn. The cost is that of a binary search.
func StartedFrom(txn *badger.Txn, t event.Time, index uint64) (first StreamID, err error) {
	_, first, err = startedAround(txn, t, index)
	return first, err
}

// StartedBefore is [StartedFrom] for a run that started before t. All runs with a lower id did so, too.
func StartedBefore(txn *badger.Txn, t event.Time, index uint64) (last StreamID, err error) {
	last, _, err = startedAround(txn, t, index)
	return last, err
}

// startedAround returns the last run that it finds before t, and the first one that it finds from t on. It searches over the indexes of
// the Raft log, because a run's stream id begins with the index of the entry that has created it.
func startedAround(txn *badger.Txn, t event.Time, index uint64) (last, first StreamID, err error) {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = []byte{KeyHead}, false
	it := txn.NewIterator(opt)
	defer it.Close()
	for low, high := uint64(0), index+1; low < high; {
		middle := low + (high-low)/2
		// r becomes the first run from the middle on that is not deleted.
		var r *Run
		it.Seek(LogKey(KeyHead, NewStreamID(middle, 0)))
		for n := 0; r == nil && n < maxDeletedProbed && it.Valid(); n++ {
			if r, err = HeadRunAt(txn, it.Item()); err != nil {
				return StreamID{}, StreamID{}, err
			}
			it.Next()
		}
		switch {
		case r != nil && r.StartedAt >= t:
			first, high = r.SID, middle
		// r is too early, so continue after the entry that has created it. The first 8 bytes of r.SID are that entry's index.
		case r != nil:
			last, low = r.SID, binary.BigEndian.Uint64(r.SID[:])+1
		case it.Valid():
			low = middle + 1 // many deleted runs; the result can be later than necessary
		// No run is left from the middle on.
		default:
			high = middle
		}
	}
	return last, first, nil
}
