package stored

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/projection"
)

// ThreadSum caches the summary of a thread's first runs, which have all ended, so that a list of threads need not read them again. It
// belongs to this node, and can be computed again.
type ThreadSum struct {
	Summary projection.ThreadSummary
	Runs    uint64   // how many runs it covers
	Last    StreamID // the last of them
	Deleted uint64   // the thread's [ThreadHead.Losses] at that time, so not a plain count
}

// Deleted returns how many runs of the thread were deleted: all that were created (Next), less those that exist (Live).
func (t *ThreadHead) Deleted() uint64 { return uint64(t.Next) - t.Live }

// Losses returns a number that changes when a run of the thread is deleted. Its high bits have the thread's cycle, which tells it from a
// forgotten thread with the same id. So while the number is the same, the thread's ended runs are the same, too.
func (t *ThreadHead) Losses() uint64 { return t.Cycle<<40 + t.Deleted() }

// Fits reports whether the thread still has the runs of the sum.
func (s *ThreadSum) Fits(head *ThreadHead) bool {
	return s.Deleted == head.Losses() && s.Runs <= head.Live
}

func threadSumKey(id event.ThreadID) []byte {
	thread := FingerprintOf(id)
	return append([]byte{KeyThreadSum}, thread[:]...)
}

// GetThreadSum returns the cached summary of a thread. version names the current rules for summaries. The result is zero if there
// is no summary, if it cannot be read, or if it was stored with another version.
func GetThreadSum(txn *badger.Txn, id event.ThreadID, version string) ThreadSum {
	value, _, err := badgerdb.LookUp(txn, threadSumKey(id))
	r := encoding.Read(value)
	if err != nil || string(r.Bytes()) != version {
		return ThreadSum{}
	}
	s := ThreadSum{Runs: r.Uvarint(), Deleted: r.Uvarint()}
	copy(s.Last[:], r.Take(16))
	if s.Summary, err = projection.DecodeThreadSummary(r.Rest()); err != nil {
		return ThreadSum{}
	}
	return s
}

// PutThreadSums writes sums in one transaction. version names the rules by which they were computed.
func (st *Store) PutThreadSums(sums map[event.ThreadID]ThreadSum, version string) error {
	return st.Update(func(txn *badger.Txn) error {
		for id, s := range sums {
			var w encoding.Writer
			w.Text(version)
			w.Uvarint(s.Runs)
			w.Uvarint(s.Deleted)
			w.Raw(s.Last[:])
			w.Raw(s.Summary.Encode())
			key := threadSumKey(id)
			if err := txn.Set(key, badgerdb.Seal(key, w.B)); err != nil {
				return err
			}
		}
		return nil
	})
}
