package stored

import (
	"cmp"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A deleted run leaves tombstones: its name, which is its id, and its position in its thread. The leader scans the
// state for those that can be removed.

// Tombstones has the reads for that scan, on one view of the state, which is a read transaction of Badger. It returns the entries
// of live runs, too. One goroutine can use it, and must close it.
type Tombstones struct {
	txn            *badger.Txn
	positions      *badgerdb.Cursor
	names, parents *badgerdb.Prefixes
}

// NewTombstones returns a reader of txn, which must be read-only.
func NewTombstones(txn *badger.Txn) *Tombstones {
	return &Tombstones{txn, badgerdb.NewCursor(txn, keyThreadHead), badgerdb.NewPrefixes(txn, KeyName), badgerdb.NewPrefixes(txn, KeyParent)}
}

// Close ends the use of t.
func (t *Tombstones) Close() {
	t.positions.Close()
	t.names.Close()
	t.parents.Close()
}

// Time returns the log time of the view. A run that the view has as not deleted can only be deleted from this time on.
func (t *Tombstones) Time() (event.Time, error) {
	mt, err := readMeta(t.txn)
	return mt.Now, err
}

// EachName calls f with the names of runs, from a key on, or from the beginning if that is nil. next is where a later call can
// continue:
//
//   - If f returns false, it is the key of that name.
//   - After an error, it is the position after the key that has caused it.
//   - At the end, it is nil.
func (t *Tombstones) EachName(from []byte, f func(event.RunID, NameEntry) (bool, error)) (next []byte, err error) {
	return t.each(KeyName, from, func(key, value []byte) (bool, error) {
		n, err := DecodeName(value)
		if err != nil {
			return false, err
		}
		return f(event.RunID(key[1:]), n)
	})
}

// EachThread is EachName for the heads of threads.
func (t *Tombstones) EachThread(from []byte, f func(Fingerprint, *ThreadHead) (bool, error)) (next []byte, err error) {
	return t.each(keyThreadHead, from, func(key, value []byte) (bool, error) {
		head, err := decodeThread(value)
		if err != nil {
			return false, err
		}
		return f(Fingerprint(key[1:]), &head)
	})
}

func (t *Tombstones) each(kind byte, from []byte, f func(key, value []byte) (bool, error)) (next []byte, err error) {
	bounds := boundsOfKind(kind)
	if from != nil {
		bounds.from = from
	}
	bounds.each(t.txn, func(item *badger.Item) (more bool) {
		var value []byte
		// A sealed value ends with a checksum. Unseal checks and removes it.
		if value, err = badgerdb.Sealed(t.txn, item); err == nil {
			value, err = badgerdb.Unseal(item.Key(), value)
		}
		if err == nil {
			more, err = f(item.Key(), value)
		}
		switch {
		case err != nil:
			// Appending a zero byte gives the next possible key, so that the caller can continue after the bad one.
			next = append(item.KeyCopy(nil), 0)
		case !more:
			next = item.KeyCopy(nil)
		}
		return next == nil
	})
	return next, err
}

// Occupant returns the run or the tombstone at a position of a thread, like [GetOccupant]. It costs less if positions come in order.
func (t *Tombstones) Occupant(at Position) (Occupant, error) {
	value, found, err := t.positions.LookUp(positionKey(at))
	// A position must exist. GetOccupant returns the error for a missing one.
	if !found {
		p, missing := GetOccupant(t.txn, at)
		return p, cmp.Or(err, missing)
	}
	return decodeOccupant(value)
}

// HasDescendant reports whether a run has this id as its parent, or whether the id of a child begins with it. A child's id is that of
// its caller's thread, a slash and a suffix.
func (t *Tombstones) HasDescendant(id event.RunID) (found bool) {
	stopAtFirst := func(*badger.Item) bool { found = true; return false }
	parent := FingerprintOf(id)
	t.parents.EachKey(append([]byte{KeyParent}, parent[:]...), stopAtFirst)
	t.names.EachKey(NameKey(id+"/"), stopAtFirst)
	return found
}
