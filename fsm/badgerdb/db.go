package badgerdb

import (
	"os"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// A view is a read transaction. Badger must stay open while one exists, and keeps all data that the view can still read. So
// DB counts its views. It also wraps Badger's writes, to detect failed syncs, and has small helpers that list and remove keys.

// DB is one Badger directory. All methods can be called from any goroutine, with five exceptions: [DB.NoteManifest],
// [DB.StartCompact], [DB.StartCollect], [DB.StartErase] and [DB.Compacted] belong to the goroutine that writes, and
// later to the one that closes the database.
type DB struct {
	*badger.DB
	log    *badgerLog
	dir    string // empty if the database is in memory
	filler []byte // a prefix that nothing else uses, for the dummy keys that compactions and erasures write

	parts sync.RWMutex // locked while [DB.InParts] runs

	views   sync.WaitGroup
	long    atomic.Int32  // the number of long views
	closing chan struct{} // closed when Close begins

	// manifest has the last known size of Badger's file MANIFEST: see [DB.NoteManifest].
	manifest    manifestWatch
	maintenance chan struct{} // closed when the last maintenance has ended; nil if there was none
}

// Dir returns the directory, or "" if the database is in memory.
func (db *DB) Dir() string { return db.dir }

// Hold keeps the database open. Each call needs one call of [DB.Release].
func (db *DB) Hold() { db.views.Add(1) }

// Release ends what [DB.Hold] began.
func (db *DB) Release() { db.views.Done() }

// HoldLong is Hold for a long-lived view, such as a backup. Such a view delays compaction. It must end early when [DB.Closing] is closed.
func (db *DB) HoldLong() {
	db.views.Add(1)
	db.long.Add(1)
}

// ReleaseLong ends what [DB.HoldLong] began.
func (db *DB) ReleaseLong() {
	db.long.Add(-1)
	db.views.Done()
}

// HeldLong reports whether there are long views. While there are any, Badger keeps removed data.
func (db *DB) HeldLong() bool { return db.long.Load() > 0 }

// Closing returns a channel that is closed when the database is about to close. Long views must then end.
func (db *DB) Closing() <-chan struct{} { return db.closing }

// InParts is for a flush that is too large for one transaction. It lets f commit several transactions, which [DB.ViewWhole]
// sees as one. Other views can see a part of them. That is harmless for the machine's readers, because they look in memory
// first, where all changes of the flush still are.
func (db *DB) InParts(f func() error) error {
	db.parts.Lock()
	defer db.parts.Unlock()
	return f()
}

// ViewWhole is View for callers that read only the database, and not the changes in memory. It waits until a running
// [DB.InParts] has ended. That can take long, so the caller must not hold the lock of the machine's state.
func (db *DB) ViewWhole(f func(*badger.Txn) error) error {
	db.parts.RLock()
	txn := db.NewTransaction(false)
	db.parts.RUnlock()
	defer txn.Discard()
	return f(txn)
}

// Close waits for open views and for maintenance. Then it closes the database.
func (db *DB) Close() error {
	close(db.closing)
	db.views.Wait()
	if db.maintenance != nil {
		<-db.maintenance
	}
	return db.DB.Close()
}

// Delete removes the directory of a closed database.
func (db *DB) Delete() error {
	if db.dir == "" {
		return nil
	}
	return os.RemoveAll(db.dir)
}

// Synced returns an error if committed data may not be on disk. Badger does not fail when it cannot sync its value log.
// So a caller that commits a transaction itself must call Synced afterwards.
func (db *DB) Synced() error { return db.log.synced() }

// Update runs f in a transaction and commits it.
func (db *DB) Update(f func(*badger.Txn) error) error {
	if err := db.DB.Update(f); err != nil {
		return err
	}
	return db.Synced()
}

// Sync syncs everything that was written.
func (db *DB) Sync() error {
	if err := db.DB.Sync(); err != nil {
		return err
	}
	return db.Synced()
}

// AppendKeys appends at most limit keys under prefix.
func (db *DB) AppendKeys(keys [][]byte, prefix []byte, limit int) ([][]byte, error) {
	err := db.EachKey(prefix, limit, func(item *badger.Item) { keys = append(keys, item.KeyCopy(nil)) })
	return keys, err
}

// EachKey calls f with at most limit items under prefix, without their values.
func (db *DB) EachKey(prefix []byte, limit int, f func(*badger.Item)) error {
	return db.View(func(txn *badger.Txn) error {
		opt := badger.DefaultIteratorOptions
		opt.Prefix, opt.PrefetchValues = prefix, false
		it := txn.NewIterator(opt)
		defer it.Close()
		for it.Rewind(); it.Valid() && limit > 0; it.Next() {
			f(it.Item())
			limit--
		}
		return nil
	})
}

// FirstKey returns the first key at or after from that begins with the byte kind, or nil if there is none.
func (db *DB) FirstKey(kind byte, from []byte) (key []byte, err error) {
	err = db.View(func(txn *badger.Txn) error {
		opt := badger.DefaultIteratorOptions
		opt.Prefix, opt.PrefetchValues = []byte{kind}, false
		it := txn.NewIterator(opt)
		defer it.Close()
		if it.Seek(from); it.Valid() {
			key = it.Item().KeyCopy(nil)
		}
		return nil
	})
	return key, err
}

// Put writes one value with its checksum, in its own transaction.
func (db *DB) Put(key, value []byte) error {
	return db.Update(func(txn *badger.Txn) error { return txn.Set(key, Seal(key, value)) })
}

// Remove deletes keys in one transaction. The keys must fit into it.
func (db *DB) Remove(keys [][]byte) error {
	return db.Update(func(txn *badger.Txn) error {
		for _, k := range keys {
			if err := txn.Delete(k); err != nil {
				return err
			}
		}
		return nil
	})
}
