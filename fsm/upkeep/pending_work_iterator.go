package upkeep

import (
	"slices"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// backlog is the to-do list for one kind of maintenance. The list is in Badger: it has a key, called a mark, for each log (a run
// or a stream) that still needs this maintenance.
//
// A search from the beginning would be slow, because Badger steps over each removed mark until a compaction has dropped it.
// So the search for the next mark continues after the last one. It starts from the beginning only if marks were added in the
// meantime.
type backlog struct {
	kind  byte
	from  []byte // where the search continues
	added bool   // marks were added since the search last started. The owner of the backlog sets it
}

func newBacklog(kind byte) backlog { return backlog{kind: kind, from: []byte{kind}, added: true} }

// next returns the log of the next mark. It returns the same log until done is called.
func (b *backlog) next(db *badgerdb.DB) (s stored.StreamID, ok bool, err error) {
	for {
		key, err := db.FirstKey(b.kind, b.from)
		if err != nil {
			return s, false, err
		}
		if key != nil {
			b.from = key
			return stored.LogOfKey(key), true, nil
		}
		if !b.added {
			return s, false, nil
		}
		// The end is reached, but new marks can lie before b.from. Search once more from the beginning.
		*b = newBacklog(b.kind)
		b.added = false
	}
}

// done skips the mark that next returned. A key with an appended zero byte is the next possible key.
func (b *backlog) done() { b.from = append(slices.Clone(b.from), 0) }
