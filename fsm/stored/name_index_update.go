package stored

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"
)

// This file updates the B-trees of a [NameIndex] after a flush. Say the flush has added the run id "r7". The update walks down to
// the leaf with the range of keys into which "r7" falls, and adds the key to that range's count, checksum and Bloom filter. Readers
// still use the old pages, so it writes a copy of that leaf, and of each page above it.

// After writes the pages that the flush of o has changed, and returns the new index. written is a transaction that sees the
// flushed keys. x must be the newest index. Readers can go on using x until the next call of After, which overwrites the pages
// that this call replaces. From then on, lookups in x can fail, but give no wrong result.
func (x NameIndex) After(o *Overlay, written *badger.Txn) (NameIndex, error) {
	x.pages.recycle()
	u := treeUpdate{pages: x.pages, txn: written, maxRangeKeys: x.maxRangeKeys}
	// delta is +1 for a name that the flush has added, and -1 for one that it has removed.
	for key, delta := range o.nameChanges {
		if delta != 0 {
			u.changes = append(u.changes, nameChange{[]byte(key), delta > 0})
		}
	}
	slices.SortFunc(u.changes, func(a, b nameChange) int { return bytes.Compare(a.key, b.key) })
	for i, kind := range nameKinds {
		switch all := boundsOfKind(kind); {
		// No name of this kind has changed.
		case !u.concerns(all):
		// The tree is empty, so the changes make its first ranges.
		case x.roots[i] == pageRef{}:
			x.roots[i] = u.writeRoot(0, u.changeRange(nameRange{}, all))
		default:
			x.roots[i] = u.writeRoot(u.changePage(x.roots[i], all))
		}
	}
	return x, u.err
}

// treeUpdate writes copies of the pages that a flush has changed.
type treeUpdate struct {
	treeWriter
	txn          *badger.Txn
	maxRangeKeys uint32
	changes      []nameChange // those that are not applied yet, in the order of their keys
}

type nameChange struct {
	key   []byte
	added bool
}

// concerns reports whether the next change lies within b. The tree is visited in order, so no remaining change lies before b.
func (u *treeUpdate) concerns(b keyBounds) bool {
	return u.err == nil && len(u.changes) > 0 && b.endsAfter(u.changes[0].key)
}

// changePage applies the changes within bounds to a page, and marks that page as replaced. It writes the changed pages below
// it. The caller must write the returned entries, which are the page's new content.
func (u *treeUpdate) changePage(ref pageRef, bounds keyBounds) (height byte, entries []pageEntry) {
	var page namePage
	if page, u.err = u.pages.read(ref); u.err != nil {
		return 0, nil
	}
	u.pages.replaced = append(u.pages.replaced, ref.slot) // the next call of After frees it
	// The capacity is an estimate from the size of the first entry, which begins at byte 1.
	entries = make([]pageEntry, 0, len(page)/page.entryAt(1).size()+2)
	page.each(bounds, func(body []byte, b keyBounds) bool {
		switch {
		case !u.concerns(b):
			entries = append(entries, pageEntry{b.from, body})
		case page.height() == 0:
			entries = append(entries, u.changeRange(decodeNameRange(body), b)...)
		default:
			entries = append(entries, u.pack(u.changePage(decodePageRef(body), b))...)
		}
		return true
	})
	return page.height(), entries
}

// changeRange applies the changes within b to r, and returns the ranges that replace r.
func (u *treeUpdate) changeRange(r nameRange, b keyBounds) (entries []pageEntry) {
	for ; u.concerns(b); u.changes = u.changes[1:] {
		if c := u.changes[0]; c.added {
			r.add(c.key)
		} else {
			r.remove(c.key)
		}
	}
	switch {
	case r.keys == 0:
		return nil
	// A Bloom filter cannot drop a key, so r.added also counts the removed ones.
	case r.added <= u.maxRangeKeys:
		return []pageEntry{{b.from, r.encode()}}
	}
	return u.rebuildRange(r, b)
}

// rebuildRange replaces a range whose filter is full by ranges that are about half full. It reads their keys from Badger, and checks
// them against the count and the checksum of r.
func (u *treeUpdate) rebuildRange(r nameRange, b keyBounds) (entries []pageEntry) {
	parts := max(1, (r.keys+u.maxRangeKeys/4)/(u.maxRangeKeys/2)) // r.keys divided by half a range, rounded to the nearest number
	keysPerPart := (r.keys + parts - 1) / parts                   // rounded up
	var got rangeSum
	countKey := func(key []byte) { got.add(xxhash.Sum64(key)) }
	addRange := func(e pageEntry) { entries = append(entries, e) }
	b.divide(u.txn, keysPerPart, countKey, addRange)
	u.err = cmp.Or(u.err, r.compare(got, b))
	return entries
}
