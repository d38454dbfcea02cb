package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"
)

// After some kinds of damage, Badger says "not found" for a key that it should have. A [NameIndex] detects that for the ids of runs
// and of threads. This file builds it when the store is opened. name_index_update.go keeps it up to date.
//
// Each of the two kinds of names has a B-tree. The entries of its leaves, at height 0, are "ranges". A range describes some
// neighbouring keys of Badger by their number, the sum of their hashes, and a Bloom filter. The entries of higher pages refer to pages.

// loaded writes all names in txn into the empty index x, and returns the result. meta has the number and the checksum of the names
// of each kind. If the names in txn differ from these, the error is [ErrDamaged].
func (x NameIndex) loaded(txn *badger.Txn, meta *Meta) (NameIndex, error) {
	var runs, threads nameChecksum
	w := treeWriter{pages: x.pages}
	for i, kind := range nameKinds {
		// After its first byte, a key has a run's id or a thread's fingerprint.
		countKey := func(key []byte) {
			if kind == KeyName {
				runs.add(FingerprintOf(string(key[1:])))
			} else {
				threads.add(Fingerprint(key[1:]))
			}
		}
		addRange := func(e pageEntry) { w.push(0, e) }
		boundsOfKind(kind).divide(txn, x.maxRangeKeys/2, countKey, addRange) // ranges begin half full
		x.roots[i] = w.finish()
	}
	if runs != (nameChecksum{meta.Names, meta.NameSum}) {
		return x, fmt.Errorf("%w: %d run ids are stored, there must be %d", ErrDamaged, runs.count, meta.Names)
	}
	if threads != (nameChecksum{meta.Threads, meta.ThreadSum}) {
		return x, fmt.Errorf("%w: %d threads are stored, there must be %d", ErrDamaged, threads.count, meta.Threads)
	}
	return x, w.err
}

// treeWriter writes the pages of a tree, and keeps the first error.
type treeWriter struct {
	pages   *namePages
	pending [][]pageEntry // by height: the entries that push has not yet written to a page
	err     error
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
	root := w.writeRoot(byte(len(w.pending)), below)
	w.pending = nil
	return root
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

// writeRoot writes the top of a tree, given all entries of one height, and returns its root page. The zero pageRef is an empty tree.
func (w *treeWriter) writeRoot(height byte, entries []pageEntry) pageRef {
	switch {
	case len(entries) == 0:
		return pageRef{}
	// The only entry refers to a page, which is the root. At height 0, an entry is a range, and still needs a page.
	case len(entries) == 1 && height > 0:
		return decodePageRef(entries[0].body)
	}
	return w.writeRoot(height+1, w.pack(height, entries))
}
