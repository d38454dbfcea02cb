package stored

import (
	"crypto/sha256"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// Callers name a run or a plain stream by its id, and most keys use its internal [StreamID]. A [NameEntry] maps the one to the
// other, and stays as a tombstone after a deletion. This file also has the fingerprints of names, and counts the names in use. Their
// number and the sum of their fingerprints are stored, so that a lost name is noticed.

// Fingerprint is the first 16 bytes of a SHA-256. This is long enough that nobody can find two names with the same
// fingerprint, which would look like damage.
type Fingerprint [16]byte

// FingerprintOf returns the fingerprint of a name.
func FingerprintOf[T ~string](name T) Fingerprint {
	h := sha256.Sum256([]byte(name))
	return Fingerprint(h[:16])
}

// Xor adds g to a sum of fingerprints, or takes it out.
func (f *Fingerprint) Xor(g Fingerprint) {
	for i := range f {
		f[i] ^= g[i]
	}
}

// SortedKeys returns the keys in order, so that no result depends on the order of a map.
func SortedKeys[V any](m map[Fingerprint]V) []Fingerprint {
	keys := make([]Fingerprint, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b Fingerprint) int { return slices.Compare(a[:], b[:]) })
	return keys
}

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

// encodeName returns the stored form.
//
// Layout: sid, 16 bytes; u8: 0 in use, 1 deleted, 2 purged by retention; DeletedAt varint, only if it is not 0.
//
// The deleted run's position in its thread ([Placed]) stores the same DeletedAt. thread_head.go has that layout.
func encodeName(n NameEntry) []byte {
	var e Encoder
	e.Raw(n.SID[:])
	switch {
	case n.Purged:
		e.Byte(namePurged)
	default:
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

// namePurged is stored instead of a name's flag when retention deleted its run.
const namePurged = 2

// FindName reads what a run's name stands for. index describes which names Badger must have, so it tells an unused name from a
// lost one. The entry is zero if the name is not in use.
func FindName(txn *badger.Txn, id event.RunID, index NameIndex) (NameEntry, error) {
	value, found, err := index.lookUp(txn, NameKey(id))
	if !found {
		return NameEntry{}, err
	}
	return DecodeName(value)
}

// AddRunName records that a run gets an id which was not in use.
func (o *Overlay) AddRunName(id event.RunID) { o.countRunName(id, +1) }

// AddThreadName records that a thread gets its first run.
func (o *Overlay) AddThreadName(id event.ThreadID) { o.countThreadName(FingerprintOf(id), +1) }

// countRunName records that a name comes (+1) or goes (-1). o.nameChanges collects the keys that the [NameIndex] gets or loses
// after the flush.
func (o *Overlay) countRunName(id event.RunID, by int) {
	// For -1, the unsigned addition wraps around and subtracts 1.
	o.Meta.Names += uint64(by)
	o.Meta.NameSum.Xor(FingerprintOf(id))
	o.nameChanges[string(NameKey(id))] += by
}

// countThreadName records that a thread's head comes (+1) or goes (-1).
func (o *Overlay) countThreadName(thread Fingerprint, by int) {
	o.Meta.Threads += uint64(by)
	o.Meta.ThreadSum.Xor(thread)
	o.nameChanges[string(ThreadHeadKey(thread))] += by
}
