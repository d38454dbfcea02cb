package stored

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"
)

// This file builds the B-tree of a [NameIndex] when the store is opened, and updates it after each flush. An update writes
// copies of the changed pages, because readers still use the old ones.
//
// After some kinds of damage, Badger says "not found" for a key that it should have. The index detects that for the ids of runs
// and of threads, and so proves that an id is not in use. Each of these two kinds of names has its own tree.
//
// The leaves, at height 0, have "ranges". Each describes some neighbouring keys of Badger by their number, the sum of their
// hashes, and a Bloom filter. A range has at most NameIndex.maxRangeKeys keys. The entries of higher pages refer to pages.

// loaded writes all names in txn into the empty index x, and returns the result. The state's metadata mt has the number and the
// sum of the names of each kind. If the names in txn differ from these, the error is [ErrDamaged].
func (x NameIndex) loaded(txn *badger.Txn, mt *Meta) (NameIndex, error) {
	var runs, threads nameChecksum
	w := treeWriter{pages: x.pages}
	for i, kind := range nameKinds {
		// divide reads the keys of this kind and groups them into ranges, which begin half full. The first function gets each
		// key, and the second each finished range. After its first byte, a key has a run's id or a thread's fingerprint.
		boundsOfKind(kind).divide(txn, x.maxRangeKeys/2, func(key []byte) {
			if kind == KeyName {
				runs.add(FingerprintOf(string(key[1:])))
			} else {
				threads.add(Fingerprint(key[1:]))
			}
		}, func(e pageEntry) { w.push(0, e) })
		x.roots[i] = w.finish()
	}
	if runs != (nameChecksum{mt.Names, mt.NameSum}) {
		return x, fmt.Errorf("%w: %d run ids are stored, there must be %d", ErrDamaged, runs.count, mt.Names)
	}
	if threads != (nameChecksum{mt.Threads, mt.ThreadSum}) {
		return x, fmt.Errorf("%w: %d threads are stored, there must be %d", ErrDamaged, threads.count, mt.Threads)
	}
	return x, w.err
}

// After writes the pages that the flush of o has changed, and returns the new index. written is a transaction that sees the
// flushed keys. x must be the newest index. Readers can go on using x until the next call of After, which overwrites the pages
// that this call replaces. From then on, lookups in x can fail, but give no wrong result.
func (x NameIndex) After(o *Overlay, written *badger.Txn) (NameIndex, error) {
	x.pages.recycle()
	u := treeUpdate{treeWriter: treeWriter{pages: x.pages}, txn: written, keys: x.maxRangeKeys}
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
			x.roots[i] = u.root(0, u.changeRange(nameRange{}, all))
		default:
			x.roots[i] = u.root(u.changePage(x.roots[i], all))
		}
	}
	return x, u.err
}

// treeWriter writes the pages of a tree, and keeps the first error.
type treeWriter struct {
	pages   *namePages
	pending [][]pageEntry // by height: the entries that push has not yet written to a page
	err     error
}

// pack writes entries to as many pages as they need, and returns the entries for these pages. It halves a list that is too long.
func (w *treeWriter) pack(height byte, entries []pageEntry) []pageEntry {
	switch half := len(entries) / 2; {
	case len(entries) == 0 || w.err != nil:
		return nil
	case pageSize(entries) > namePageBytes:
		return append(w.pack(height, entries[:half]), w.pack(height, entries[half:])...)
	}
	var ref pageRef
	ref, w.err = w.pages.write(newNamePage(height, entries))
	return []pageEntry{{entries[0].from, ref.encode()}}
}

// root writes the top of a tree, given all entries of one height, and returns its root page. The zero pageRef is an empty tree.
func (w *treeWriter) root(height byte, entries []pageEntry) pageRef {
	switch {
	case len(entries) == 0:
		return pageRef{}
	// The only entry refers to a page, which is the root. At height 0, an entry is a range, and still needs a page.
	case len(entries) == 1 && height > 0:
		return decodePageRef(entries[0].body)
	}
	return w.root(height+1, w.pack(height, entries))
}

// push adds entries to the end of a new tree. It keeps only the last page of each height in memory.
func (w *treeWriter) push(height byte, entries ...pageEntry) {
	if int(height) == len(w.pending) {
		w.pending = append(w.pending, nil)
	}
	for _, e := range entries {
		if pageSize(w.pending[height])+e.size() > namePageBytes {
			w.push(height+1, w.pack(height, w.pending[height])...)
			w.pending[height] = nil
		}
		w.pending[height] = append(w.pending[height], e)
	}
}

// finish returns the root of the tree that push has built.
func (w *treeWriter) finish() pageRef {
	// From the leaves upward, write the last page of each height, and add its entry to the height above.
	var below []pageEntry
	for height, entries := range w.pending {
		below = w.pack(byte(height), append(entries, below...))
	}
	root := w.root(byte(len(w.pending)), below)
	w.pending = nil
	return root
}

// treeUpdate writes copies of the pages that a flush has changed.
type treeUpdate struct {
	treeWriter
	txn     *badger.Txn
	keys    uint32       // the maximum number of keys in a range
	changes []nameChange // those that are not applied yet, in the order of their keys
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

// changeRange applies the changes within b to r, and returns the ranges that replace r. That is none if r has become empty. If
// its filter is full, the new ranges are built from the keys in Badger.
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
	// added counts the keys in the filter, including the removed ones. So the filter still has room.
	case r.added <= u.keys:
		return []pageEntry{{b.from, r.encode()}}
	}
	// The filter is full. Read the range's keys again, split them into new ranges, and check them against the old count and
	// sum.
	var got rangeSum
	parts := max(1, (r.keys+u.keys/4)/(u.keys/2)) // r.keys divided by half a range, rounded to the nearest number
	// The keys are spread evenly over the parts, so each new range is about half full.
	b.divide(u.txn, (r.keys+parts-1)/parts, func(key []byte) { got.add(xxhash.Sum64(key)) }, func(e pageEntry) { entries = append(entries, e) })
	u.err = cmp.Or(u.err, r.compare(got, b))
	return entries
}
