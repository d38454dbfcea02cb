package stored

import (
	"encoding/binary"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// Badger can lose changes from the middle of its history and still open without an error. It treats a damaged memtable log
// as an unfinished one, even if there is a newer log. Then a run could be served without its last changes. Each flush has
// a number, so a missing flush is noticed.

// flushSlots is how many flushes are stored, each under its number modulo flushSlots.
const flushSlots = 256

// FlushKey returns the key under which a flush stores its number.
func FlushKey(number uint64) []byte { return []byte{keyFlush, byte(number % flushSlots)} }

// loadFlushes reads the number of the last flush and checks that no flush before it is missing. It also reads the progress of the
// two indexes of threads, which counts only if the last flush has written it: see index_progress.go.
func (s *Store) loadFlushes(txn *badger.Txn) error {
	var slots [flushSlots]uint64
	s.Flushes = 0
	err := badgerdb.Scan(txn, []byte{keyFlush}, func(key, value []byte) error {
		if len(key) != 2 || len(value) != 8 {
			return fmt.Errorf("%w: a flush's number", ErrDamaged)
		}
		slots[key[1]] = binary.BigEndian.Uint64(value)
		s.Flushes = max(s.Flushes, slots[key[1]])
		return nil
	})
	if err != nil {
		return err
	}
	// Each of the last flushSlots flushes must still be in its slot.
	for n := s.Flushes; n > 0 && n+flushSlots > s.Flushes; n-- {
		if slots[n%flushSlots] != n {
			return fmt.Errorf("%w: flush %d is missing, and flush %d is there", ErrDamaged, n, s.Flushes)
		}
	}
	s.openedAt = s.Flushes
	if s.threadIDs, err = s.readMark(txn, threadIDsMark); err != nil {
		return err
	}
	s.roots, err = s.readMark(txn, rootThreadsMark)
	return err
}
