package badgerdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/dgraph-io/badger/v4"
)

// Every stored value ends with a checksum, and is then called sealed. This file has the reads that verify it.

// ErrDamaged says that stored data is damaged: a checksum is wrong, or something that must exist is missing.
var ErrDamaged = errors.New("stored state is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Seal appends the CRC-32C of key and value. So a changed bit is detected, and also a value under a wrong key.
func Seal(key, value []byte) []byte {
	crc := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return binary.BigEndian.AppendUint32(value, crc)
}

// Unseal checks the checksum that Seal appended, and removes it.
func Unseal(key, sealed []byte) ([]byte, error) {
	if len(sealed) < 4 {
		return nil, fmt.Errorf("%w: value of %d bytes under %q", ErrDamaged, len(sealed), key)
	}
	value := sealed[:len(sealed)-4]
	crc := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	if crc != binary.BigEndian.Uint32(sealed[len(value):]) {
		return nil, fmt.Errorf("%w: bad checksum under %q", ErrDamaged, key)
	}
	return value, nil
}

// Sealed returns a copy of an item's value as it is stored, with the checksum.
//
// Badger moves values that are still used from old files of its value log to new ones, and then deletes the old files.
// A reader that looked up the value before finds nothing then, and gets no error. So the value must be looked up again.
// Badger also reports no error for a value that it cannot read after a power cut (dgraph-io/badger#2000).
func Sealed(txn *badger.Txn, item *badger.Item) ([]byte, error) {
	const moves = 3 // while one value is read; in practice there are fewer
	for range moves {
		sealed, err := item.ValueCopy(nil)
		if err != nil || len(sealed) > 0 {
			return sealed, err
		}
		if item, err = txn.Get(item.KeyCopy(nil)); err != nil {
			return nil, err
		}
	}
	return nil, nil // Unseal rejects an empty value, so the caller reports damage
}

// Get returns a checked copy of the value under key. If the key is missing, this is damage, because callers use Get
// only for keys that must exist.
func Get(txn *badger.Txn, key []byte) ([]byte, error) {
	value, found, err := LookUp(txn, key)
	if err == nil && !found {
		err = fmt.Errorf("%w: %q is missing", ErrDamaged, key)
	}
	return value, err
}

// Scan calls f for every key under prefix, in order, with its checked value. Both are valid only during the call.
func Scan(txn *badger.Txn, prefix []byte, f func(key, value []byte) error) error {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = prefix, false // Badger would prefetch 100 values, each up to the size of the largest event
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		key := it.Item().Key()
		sealed, err := Sealed(txn, it.Item())
		if err != nil {
			return fmt.Errorf("read %q: %w", key, err)
		}
		value, err := Unseal(key, sealed)
		if err == nil {
			err = f(key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ScanFrom is Scan from the key from, or from the first key under prefix if from is nil. It ends when f returns false.
func ScanFrom(txn *badger.Txn, prefix, from []byte, f func(key, value []byte) (more bool, err error)) error {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = prefix, false
	it := txn.NewIterator(opt)
	defer it.Close()
	if from == nil {
		from = prefix
	}
	for it.Seek(from); it.Valid(); it.Next() {
		key := it.Item().KeyCopy(nil)
		sealed, err := Sealed(txn, it.Item())
		if err != nil {
			return fmt.Errorf("read %q: %w", key, err)
		}
		value, err := Unseal(key, sealed)
		if err != nil {
			return err
		}
		if more, err := f(key, value); !more || err != nil {
			return err
		}
	}
	return nil
}

// LookUp is Get for a key that can be missing.
func LookUp(txn *badger.Txn, key []byte) (value []byte, found bool, err error) {
	item, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, false, nil
	}
	if err == nil {
		value, err = Sealed(txn, item)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read %q: %w", key, err)
	}
	value, err = Unseal(key, value)
	return value, err == nil, err
}
