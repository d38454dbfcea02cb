package badgerdb

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"
)

// Prefixes lists the keys under many prefixes that begin with the same byte. This costs much less than one [DB.EachKey]
// for each prefix, and least if the prefixes come in ascending order. One goroutine can use it, and must close it.
type Prefixes struct {
	it *badger.Iterator
	// last is the prefix whose keys the iterator has just passed. It is empty if the iterator is somewhere else.
	last []byte
	key  []byte // the last key that EachKey has seen
}

// NewPrefixes returns a lister for the keys that begin with firstByte. txn must be read-only.
func NewPrefixes(txn *badger.Txn, firstByte byte) *Prefixes {
	// Without AllVersions, each step would read all removed keys up to the next existing one, far beyond the prefix.
	return &Prefixes{it: txn.NewIterator(badger.IteratorOptions{Prefix: []byte{firstByte}, AllVersions: true})}
}

// Close ends the use of p.
func (p *Prefixes) Close() { p.it.Close() }

// EachKey calls f with the items under prefix, without their values, until f returns false.
func (p *Prefixes) EachKey(prefix []byte, f func(*badger.Item) bool) {
	p.moveTo(prefix)
	p.last, p.key = p.last[:0], p.key[:0]
	for ; p.it.ValidForPrefix(prefix); p.it.Next() {
		item := p.it.Item()
		// The iterator returns all versions of a key, the newest first. Only the newest one says whether the key exists.
		if bytes.Equal(item.Key(), p.key) {
			continue
		}
		// Remember the key, also a removed one, so that its older versions are skipped.
		if p.key = item.KeyCopy(p.key); !item.IsDeletedOrExpired() && !f(item) {
			return
		}
	}
	p.last = append(p.last, prefix...)
}

// moveTo moves the iterator to the first key that is not below prefix. If prefix lies ahead of the iterator, it first tries a
// few steps, which are cheaper than a seek. A prefix that extends p.last is not ahead, because its keys were just passed.
func (p *Prefixes) moveTo(prefix []byte) {
	ahead := len(p.last) > 0 && bytes.Compare(p.last, prefix) < 0 && !bytes.HasPrefix(prefix, p.last)
	for steps := 0; ahead && steps < StepsPerSeek; steps++ {
		if !p.it.Valid() || bytes.Compare(p.it.Item().Key(), prefix) >= 0 {
			return
		}
		p.it.Next()
	}
	p.it.Seek(prefix)
}
