package badgerdb

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/sleep"
)

// Removing a key leaves its old value in Badger's files: in the sorted tables (*.sst), in the logs of the memtables (*.mem)
// and in the value log (*.vlog). This file makes Badger rewrite all those files, so that the bytes are really gone. Badger has
// no call for that. So each step provokes a merge or a collection by writing filler (see compact.go), checks the result, and
// repeats if necessary.

// StartErase starts [DB.Erase] in the background, and calls ended with its result. No other maintenance can run at the same
// time: see [DB.Compacted].
func (db *DB) StartErase(ctx context.Context, remove func() error, ended func(error)) {
	db.start(func() error { return db.Erase(ctx, remove) }, ended)
}

// Erase calls remove, in which the caller removes the keys that must go. It returns nil when no file has a value that was
// removed or overwritten until then. It waits for the views (read transactions) that can still read such values.
//
// A key that was removed earlier can come back: Badger moves its value to another file of the value log, and a merge drops
// the removal before it meets the moved value. Therefore Erase merges before it calls remove. So remove sees all such keys
// and can remove them again, and then they do not come back.
//
// [DB.Compact] frees most of the space, but promises nothing. Erase rewrites every table, and checks that all files
// with old values are gone.
func (db *DB) Erase(ctx context.Context, remove func() error) error {
	// A database in memory has no files.
	if db.dir == "" {
		return remove()
	}
	// merge moves all that was written into the tables of one level. Its argument writes the filler that makes Badger do so.
	if err := db.merge(ctx, db.fillMemTable); err != nil {
		return err
	}
	if err := remove(); err != nil {
		return err
	}
	if err := outliveViews(ctx, db); err != nil {
		return fmt.Errorf("wait for older views: %w", err)
	}
	// Only the files that exist now can have old values. The steps below make Badger start new ones.
	valueLogs, err := db.files("*.vlog")
	if err != nil {
		return err
	}
	if err := rewriteTables(ctx, db); err != nil {
		return fmt.Errorf("rewrite the tables: %w", err)
	}
	if err := rewriteValues(ctx, db, valueLogs); err != nil {
		return fmt.Errorf("rewrite the value log: %w", err)
	}
	return nil
}

// The pauses between two attempts of a step double. Each attempt writes filler.
const (
	firstErasePause = 100 * time.Millisecond
	maxErasePause   = time.Minute
)

// repeat calls attempt until it reports that it is done, or fails.
func repeat(ctx context.Context, attempt func() (done bool, err error)) error {
	for pause := firstErasePause; ; pause = min(2*pause, maxErasePause) {
		if done, err := attempt(); done || err != nil {
			return err
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}

// outliveViews returns when merges drop all values that were replaced before the call. Merges keep the values that an
// open view can read, and Badger does not tell which views are open. So outliveViews replaces a value of its own, and
// merges until that value is gone.
func outliveViews(ctx context.Context, db *DB) error {
	// db.filler is a key prefix that no real data uses.
	probe := append(slices.Clone(db.filler), "probe"...)
	if err := db.Put(probe, nil); err != nil {
		return err
	}
	written := db.MaxVersion()
	return repeat(ctx, func() (gone bool, err error) {
		if err := db.Remove([][]byte{probe}); err != nil {
			return false, err
		}
		if err := db.merge(ctx, db.fillMemTable); err != nil {
			return false, err
		}
		return oldestVersion(db, probe) > written, nil
	})
}

// oldestVersion returns the lowest version of a key that is still stored, or the highest number if there is none.
func oldestVersion(db *DB, key []byte) uint64 {
	txn := db.NewTransaction(false)
	defer txn.Discard()
	it := txn.NewKeyIterator(key, badger.IteratorOptions{})
	defer it.Close()
	oldest := ^uint64(0)
	for it.Rewind(); it.Valid(); it.Next() {
		oldest = it.Item().Version()
	}
	return oldest
}

// rewriteTables returns when the present tables and memtables are merged into new tables, and their files are gone.
func rewriteTables(ctx context.Context, db *DB) error {
	old, err := db.files("*.sst", "*.mem")
	if err != nil {
		return err
	}
	// db.fill makes Badger start a new file of the value log and a new memtable. Only the first attempt needs the new file.
	fill := db.fill
	return repeat(ctx, func() (bool, error) {
		if err := touchTables(db, old); err != nil {
			return false, err
		}
		if err := db.merge(ctx, fill); err != nil {
			return false, err
		}
		fill = db.fillMemTable
		return gone(ctx, old)
	})
}

// touchTables makes the next merges rewrite the tables with these paths. Badger rewrites a table of its last level only
// if newer keys fall into the table's range. So touchTables removes a key that does not exist, right after the table's
// first key. It also removes one before that key, because a table can have a single key.
func touchTables(db *DB, paths []string) error {
	const versionBytes = 8 // at the end of each key in a table
	unused := rand.Text()
	var keys [][]byte
	for _, t := range db.Tables() {
		if _, old := slices.BinarySearch(paths, filepath.Join(db.dir, fmt.Sprintf("%06d.sst", t.ID))); !old {
			continue
		}
		first := t.Left[:len(t.Left)-versionBytes]
		// The first of these two keys sorts directly after the table's first key, and the second one shortly before it.
		keys = append(keys, append(append(slices.Clone(first), 0), unused...), append(before(first), unused...))
	}
	for part := range slices.Chunk(keys, touchKeys) {
		if err := db.Remove(part); err != nil {
			return err
		}
	}
	return nil
}

// touchKeys is how many keys touchTables removes in one transaction.
const touchKeys = 256

// before returns a prefix whose keys sort shortly before key. For example, for "ab\x00" it returns "aa\xff". key must have a
// byte that is not zero.
func before(key []byte) []byte {
	n := len(key)
	for key[n-1] == 0 {
		n--
	}
	return append(slices.Clone(key[:n-1]), key[n-1]-1, 0xff)
}

// rewriteValues returns when those of the value log's files are gone in which merges have found unused values.
func rewriteValues(ctx context.Context, db *DB, paths []string) error {
	unused, err := filesWithUnusedValues(db.dir)
	if err != nil {
		return err
	}
	old := slices.DeleteFunc(paths, func(path string) bool { return !unused[path] })
	return repeat(ctx, func() (bool, error) {
		// Run Badger's garbage collection on each file that has any unused value, however small its share is.
		if err := db.collect(ctx, anyShare); err != nil {
			return false, err
		}
		if done, err := gone(ctx, old); done || err != nil {
			return done, err
		}
		// Some files are left. Badger stops collecting when the file with the most unused data is the one that it still writes.
		// So make it start a new file before the next attempt.
		return false, db.merge(ctx, db.fill)
	})
}

// gone reports whether none of the files exists. It waits a moment, because Badger deletes a file only after the
// iterators that can use it are closed.
func gone(ctx context.Context, paths []string) (bool, error) {
	const checks, every = 20, 50 * time.Millisecond
	for range checks {
		if !slices.ContainsFunc(paths, exists) {
			return true, nil
		}
		if err := sleep.For(ctx, every); err != nil {
			return false, err
		}
	}
	return false, nil
}

// exists reports whether a file exists. If that cannot be found out, it assumes so.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !os.IsNotExist(err)
}

// files returns the sorted paths of Badger's files whose names match one of the patterns.
func (db *DB) files(patterns ...string) ([]string, error) { return listFiles(db.dir, patterns...) }

func listFiles(dir string, patterns ...string) (paths []string, err error) {
	entries, err := os.ReadDir(dir) // filepath.Glob would ignore errors
	for _, e := range entries {
		if slices.ContainsFunc(patterns, func(p string) bool { ok, _ := filepath.Match(p, e.Name()); return ok }) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
