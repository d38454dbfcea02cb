package stored

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A node builds its indexes of threads in the background, and stores the progress of each in a key, its mark. The node can be
// downgraded for a time, to a version whose flushes do not update the index. To detect this, each flush also writes the mark,
// with the number of the flush. If a later flush has no mark, the index is built again.

// indexProgress says how much of an index exists. It belongs to the goroutine that writes.
type indexProgress struct {
	whole bool
	from  []byte // the key at which building continues
}

// encode returns the mark.
//
// Layout: whole flag; number of the flush uvarint; from bytes.
func (p *indexProgress) encode(flush uint64) []byte {
	e := Encoder{}
	e.Flag(p.whole)
	e.Uvarint(flush)
	e.Text(string(p.from))
	return e.B
}

// readMark reads the mark of an index. If a flush was written without one, nothing of the index counts: the result is zero.
func (s *Store) readMark(txn *badger.Txn, key []byte) (p indexProgress, err error) {
	value, found, err := badgerdb.LookUp(txn, key)
	if err != nil || !found {
		return p, err
	}
	d := Decoder{encoding.Read(value)}
	whole, flush, from := d.Flag(), d.Uvarint(), d.Bytes()
	if err := d.done("mark of an index of threads"); err != nil {
		return p, err
	}
	// openedAt is the number of the last flush before the store was opened. If the mark is older, that flush wrote none, so it
	// came from a version that does not update the index.
	if flush >= s.openedAt {
		p = indexProgress{whole: whole, from: slices.Clone(from)}
	}
	return p, nil
}
