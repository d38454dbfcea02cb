package stored

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// After some kinds of damage, Badger says "not found" for a key that exists. A node could then create a second run with the same
// id. So the [NameIndex] keeps a summary of the keys, which proves that the id of a run or a thread is not in use. It covers two
// kinds of keys, told by their first byte: the names (ids) of runs, and the heads of threads. This file has the summary of one
// range of keys, and reads such keys from Badger.

// nameRange is one entry in a leaf of the [NameIndex]. It describes neighbouring keys of one kind: their number, the sum of their
// hashes, and a Bloom filter. The filter can prove that a key is absent. The number and the sum show whether Badger has
// returned all keys of the range.
type nameRange struct {
	rangeSum
	added  uint32    // how many keys the filter has. A removed key stays in it
	filter [512]byte // a Bloom filter, in which a key sets four bits
}

const nameRangeBytes = 16 + len(nameRange{}.filter)

func (r *nameRange) encode() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, nameRangeBytes), r.keys)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, r.sum), r.added)
	return append(b, r.filter[:]...)
}

func decodeNameRange(b []byte) nameRange {
	return nameRange{rangeSum{binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:])}, binary.BigEndian.Uint32(b[12:]), [512]byte(b[16:])}
}

// filterBits returns the four bits of the filter that a key sets. The filter has 4096 bits, so each takes 12 bits of the hash.
func filterBits(hash uint64) [4]uint64 {
	return [4]uint64{hash % 4096, hash >> 12 % 4096, hash >> 24 % 4096, hash >> 36 % 4096}
}

func (r *nameRange) add(key []byte) {
	hash := xxhash.Sum64(key)
	r.rangeSum.add(hash)
	r.added++
	for _, bit := range filterBits(hash) {
		r.filter[bit/8] |= 1 << (bit % 8)
	}
}

func (r *nameRange) remove(key []byte) { r.keys, r.sum = r.keys-1, r.sum-xxhash.Sum64(key) }

// lacks reports whether the filter proves that a key is absent.
func (r *nameRange) lacks(key []byte) bool {
	for _, bit := range filterBits(xxhash.Sum64(key)) {
		if r.filter[bit/8]&(1<<(bit%8)) == 0 {
			return true
		}
	}
	return false
}

// rangeSum is the number of some keys, and the sum of their hashes.
type rangeSum struct {
	keys uint32
	sum  uint64
}

func (s *rangeSum) add(hash uint64) { s.keys, s.sum = s.keys+1, s.sum+hash }

// compare fails with [ErrDamaged] if got, the sum of the keys that were read from Badger within the bounds, differs from s.
func (s *rangeSum) compare(got rangeSum, b keyBounds) error {
	if got != *s {
		return fmt.Errorf("%w: a range of keys of kind %q has %d names, it must have %d with another sum", ErrDamaged, b.from[0], got.keys, s.keys)
	}
	return nil
}

// keyBounds selects keys of one kind. to is not included.
type keyBounds struct{ from, to []byte }

func boundsOfKind(kind byte) keyBounds { return keyBounds{[]byte{kind}, []byte{kind + 1}} }

func (b keyBounds) endsAfter(key []byte) bool { return bytes.Compare(key, b.to) < 0 }

// each calls f with the names of runs or the heads of threads, in order, until f returns false. The key of a thread's head is
// followed by one longer key for the position of each of its runs. each skips these.
func (b keyBounds) each(txn *badger.Txn, f func(*badger.Item) bool) {
	// Without AllVersions, one step would read all removed keys up to the next existing one, far beyond the bounds.
	it := txn.NewIterator(badger.IteratorOptions{Prefix: b.from[:1], AllVersions: true})
	defer it.Close()
	var last []byte // the key whose newest version was seen last
	positions := 0  // how many keys of positions were passed since the last head
	for it.Seek(b.from); it.Valid() && b.endsAfter(it.Item().Key()); {
		const headLength = 1 + len(Fingerprint{}) // longer keys are the positions in a thread
		switch key := it.Item().Key(); {
		// An older version of the same key.
		case bytes.Equal(key, last):
		case key[0] == KeyName || len(key) == headLength:
			last, positions = append(last[:0], key...), 0
			if !it.Item().IsDeletedOrExpired() && !f(it.Item()) {
				return
			}
		// A thread can have many positions, and Apply can be waiting for this read. So after a few steps, jump behind the
		// thread's last possible key.
		case positions == badgerdb.StepsPerSeek:
			it.Seek(slices.Concat(key[:headLength], bytes.Repeat([]byte{0xff}, len(key))))
			continue
		default:
			positions++
		}
		it.Next()
	}
}

// divide reads the keys and calls onKey with each. It groups them into ranges of keysPerRange keys, and calls onRange with each.
func (b keyBounds) divide(txn *badger.Txn, keysPerRange uint32, onKey func(key []byte), onRange func(pageEntry)) {
	from, r := b.from, nameRange{}
	b.each(txn, func(item *badger.Item) bool {
		key := item.Key()
		// A range's first key is stored in its entry. A very long key begins no range, because a page must have room for several entries.
		if r.keys >= keysPerRange && len(key) < namePageBytes/8 {
			onRange(pageEntry{from, r.encode()})
			from, r = bytes.Clone(key), nameRange{}
		}
		r.add(key)
		onKey(key)
		return true
	})
	if r.keys > 0 {
		onRange(pageEntry{from, r.encode()})
	}
}
