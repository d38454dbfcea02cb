package stored

import (
	"bytes"
	"errors"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// NameIndex proves that Badger does not have the name (the id) of a run, or the head of a thread. Badger cannot prove this,
// because it also returns "not found" after some kinds of damage. Without the proof, a node could take an existing run for a
// new one.
//
// The index divides the keys into short ranges. For each range it has the number of keys, the sum of their hashes, and a
// Bloom filter. Usually the filter shows that a key is absent. Otherwise the key is looked up in Badger. If Badger does not
// find the key, its range is read and compared with number and sum.
//
// The ranges are in the leaves of a B-tree, in which each page has the checksums of the pages below it. Pages beyond a limit
// are in a temporary file. So more history costs no memory, and a hundred times as many keys cost one more page for a lookup.
//
// An index describes the keys of one view, and never changes. The first one is built when the state is opened.
type NameIndex struct {
	pages        *namePages
	roots        [len(nameKinds)]pageRef // zero without keys
	maxRangeKeys uint32                  // the maximum number of keys in a range
}

// nameLimits has the approximate number of ranges that an index keeps in memory, and the maximum number of keys in a range.
type nameLimits struct{ ranges, keys uint32 }

// defaultNameLimits allow 37 MiB. With 256 keys, a filter decides 99.7 % of the lookups of absent keys.
var defaultNameLimits = nameLimits{ranges: 64 << 10, keys: 256}

// nameKinds are the first bytes of the keys in the index. Each kind has its own tree.
var nameKinds = [...]byte{keyThreadHead, KeyName}

// newNameIndex returns the index of a state without names. dir is for the temporary file.
func newNameIndex(dir string, limits nameLimits) NameIndex {
	return NameIndex{pages: &namePages{dir: dir, inMemory: limits.ranges / uint32(namePageBytes/nameRangeBytes)}, maxRangeKeys: limits.keys}
}

var errOnDisk = errors.New("the page is not in memory")

// rangeOf returns the range to which a key belongs. Without useDisk, it fails if it needs a page from the temporary file.
func (x NameIndex) rangeOf(key []byte, useDisk bool) (r nameRange, bounds keyBounds, err error) {
	ref, bounds := x.roots[bytes.IndexByte(nameKinds[:], key[0])], boundsOfKind(key[0])
	// Descend from the root. A zero root means that there are no keys. The zero range is then returned, whose filter lacks every key.
	for ref != (pageRef{}) {
		if x.pages.onDisk(ref) && !useDisk {
			return r, bounds, errOnDisk
		}
		page, err := x.pages.read(ref)
		if err != nil {
			return r, bounds, err
		}
		var found []byte
		// Stop at the first entry that ends after the key.
		page.each(bounds, func(body []byte, b keyBounds) bool {
			found, bounds = body, b
			return !b.endsAfter(key)
		})
		if page.height() == 0 {
			return decodeNameRange(found), bounds, nil
		}
		ref = decodePageRef(found)
	}
	return r, bounds, nil
}

// Lacks reports whether memory alone proves that a key is absent.
func (x NameIndex) Lacks(key []byte) bool {
	r, _, err := x.rangeOf(key, false)
	return err == nil && r.lacks(key)
}

// lookUp returns the value of a key. found is false only if it is proved that the key is absent.
func (x NameIndex) lookUp(txn *badger.Txn, key []byte) (value []byte, found bool, err error) {
	r, bounds, err := x.rangeOf(key, true)
	if err != nil || r.lacks(key) {
		return nil, false, err
	}
	if value, found, err = badgerdb.LookUp(txn, key); found || err != nil {
		return value, found, err
	}
	// The filter allows the key, but Badger has not found it. Either the filter is wrong, or Badger has lost the key. Read the whole
	// range: if its number and sum are right, nothing is lost.
	var got rangeSum
	bounds.each(txn, func(other *badger.Item) bool {
		if !bytes.Equal(other.Key(), key) { // if only the iterator finds the key, this is damage, too
			got.add(xxhash.Sum64(other.Key()))
		}
		return true
	})
	return nil, false, r.compare(got, bounds)
}
