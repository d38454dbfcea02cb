package badgerdb

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"
)

// LastKey returns the last key under prefix that is not after upTo and that is wanted, or nil.
//
// Badger's reverse iterator reads ahead until it has two keys that exist, also beyond the prefix. After many deletions,
// this can take milliseconds. So the iterator here returns all versions, also deletions, and LastKey skips them itself.
func LastKey(txn *badger.Txn, prefix, upTo []byte, wanted func(key []byte) bool) []byte {
	it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix, Reverse: true, AllVersions: true})
	defer it.Close()
	for it.Seek(upTo); it.Valid(); {
		key, exists := it.Item().KeyCopy(nil), false
		for ; it.Valid() && bytes.Equal(it.Item().Key(), key); it.Next() { // the newest version comes last
			exists = !it.Item().IsDeletedOrExpired()
		}
		if exists && wanted(key) {
			return key
		}
	}
	return nil
}
