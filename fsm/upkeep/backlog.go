package upkeep

import (
	"slices"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// backlog contains the marks for one kind of maintenance. A mark is a key for each log that still needs this maintenance. Badger
// reads removed keys one by one until a compaction has removed them from its files. So the search for the next mark
// continues after the last one, and starts from the beginning only if marks were added in the meantime.
type backlog struct {
	kind  byte
	from  []byte // where the search continues
	added bool   // marks were added since the search last started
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
		*b = newBacklog(b.kind)
		b.added = false
	}
}

// done skips the mark that next returned.
func (b *backlog) done() { b.from = append(slices.Clone(b.from), 0) }
