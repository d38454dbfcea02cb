package stored

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// Users name a run or a plain stream by its id, and most keys use its internal [StreamID]. A [NameEntry] maps the one to the
// other, and stays as a tombstone after a deletion.

// NameEntry is what a run's or a plain stream's name stands for. It is zero if the name is not in use.
type NameEntry struct {
	SID     StreamID
	Deleted bool
	Purged  bool // deleted by retention
	// DeletedAt is set only if the cluster's retention had ForgetAfterMs at the deletion. That setting frees the id of a deleted
	// run after some time.
	DeletedAt event.Time
}

// Gone returns the refusal for requests to a deleted run. It says whether retention deleted the run.
func (n NameEntry) Gone() event.Refusal { return &event.RunDeleted{Purged: n.Purged} }

// FindName reads what a run's name stands for. index describes which names Badger must have, so it tells an unused name from a
// lost one. The entry is zero if the name is not in use.
func FindName(txn *badger.Txn, id event.RunID, index NameIndex) (NameEntry, error) {
	value, found, err := index.lookUp(txn, NameKey(id))
	if !found {
		return NameEntry{}, err
	}
	return DecodeName(value)
}

// namePurged is stored instead of the flag Deleted when retention has deleted the run.
const namePurged = 2

// encodeName returns the stored form.
//
// Layout: sid, 16 bytes; u8: 0 in use, 1 deleted, 2 purged by retention; DeletedAt varint, only if it is not 0.
//
// The deleted run's position in its thread ([Occupant]) stores the same DeletedAt. thread_head.go has that layout.
func encodeName(n NameEntry) []byte {
	var e Encoder
	e.Raw(n.SID[:])
	if n.Purged {
		e.Byte(namePurged)
	} else {
		e.Flag(n.Deleted)
	}
	if n.DeletedAt != 0 {
		e.Varint(int64(n.DeletedAt))
	}
	return e.B
}

// DecodeName reads what a name stands for.
func DecodeName(value []byte) (n NameEntry, err error) {
	d := Decoder{encoding.Read(value)}
	copy(n.SID[:], d.Take(16))
	flag := d.Byte()
	n.Deleted, n.Purged = flag != 0, flag == namePurged
	if len(value) > len(n.SID)+1 {
		n.DeletedAt = event.Time(d.Varint())
	}
	return n, d.done("name")
}
