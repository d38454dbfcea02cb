package badgerdb

import (
	"bytes"
	"fmt"

	"github.com/dgraph-io/badger/v4"
)

// Cursor looks up keys that begin with the same byte. If the keys come in ascending order and are near to each other,
// this costs much less than [LookUp]. One goroutine can use it, and must close it.
type Cursor struct {
	txn  *badger.Txn
	it   *badger.Iterator
	last []byte // the iterator is at the first key that is not below this one; nil: nowhere
}

// StepsPerSeek is about how many steps of an iterator cost as much as one seek.
const StepsPerSeek = 16

// NewCursor returns a cursor for the keys that begin with kind. txn must be read-only.
func NewCursor(txn *badger.Txn, kind byte) *Cursor {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = []byte{kind}, false
	return &Cursor{txn: txn, it: txn.NewIterator(opt)}
}

// Close ends the use of the cursor.
func (c *Cursor) Close() { c.it.Close() }

// LookUp has the same results as the function [LookUp].
func (c *Cursor) LookUp(key []byte) (value []byte, found bool, err error) {
	if c.moveTo(key); !c.it.Valid() || !bytes.Equal(c.it.Item().Key(), key) {
		return nil, false, nil
	}
	// A stored value ends with a checksum. Sealed reads both, and Unseal checks and removes the checksum.
	if value, err = Sealed(c.txn, c.it.Item()); err != nil {
		return nil, false, fmt.Errorf("read %q: %w", key, err)
	}
	value, err = Unseal(key, value)
	return value, err == nil, err
}

// moveTo moves the iterator to the first key that is not below key. If key lies ahead of the iterator, it first tries a few
// steps, which are cheaper than a seek.
func (c *Cursor) moveTo(key []byte) {
	ahead := c.last != nil && bytes.Compare(c.last, key) <= 0
	c.last = append(c.last[:0], key...)
	for steps := 0; ahead && steps < StepsPerSeek; steps++ {
		if !c.it.Valid() || bytes.Compare(c.it.Item().Key(), key) >= 0 {
			return
		}
		c.it.Next()
	}
	c.it.Seek(key)
}
