package badgerdb

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/sleep"
)

// Badger keeps new writes in a memtable (with a *.mem file), older ones in levels of sorted tables, and large values in the
// value log (*.vlog files). It frees the space of removed data only when it is busy with new writes, and has no call that
// forces all of this work. This file forces it: it writes zeros ("filler") until Badger starts new files, and then merges
// the tables and collects the garbage of the value log.

// StartCompact starts a compaction in the background, and calls ended with its result. No other maintenance can run at the
// same time: see [DB.Compacted].
func (db *DB) StartCompact(ctx context.Context, ended func(error)) {
	db.start(func() error { return db.Compact(ctx) }, ended)
}

// StartCollect starts to remove files of the value log of which at least half is unused. It does this in the
// background, and calls ended with the result. No other maintenance can run at the same time: see [DB.Compacted].
func (db *DB) StartCollect(ctx context.Context, ended func(error)) {
	db.start(func() error { return db.collect(ctx, 0.5) }, ended)
}

func (db *DB) start(work func() error, ended func(error)) {
	done := make(chan struct{})
	db.maintenance = done
	go func() {
		defer close(done)
		ended(work())
	}()
}

// Compacted waits for the end of the background work that StartCompact, StartCollect or StartErase has started, but not
// longer than most. It reports whether no such work is running. With most == 0, it only checks.
func (db *DB) Compacted(most time.Duration) bool {
	if db.maintenance == nil {
		return true
	}
	select {
	case <-db.maintenance:
		return true
	default:
	}
	if most == 0 {
		return false
	}
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-db.maintenance:
		return true
	case <-t.C:
		return false
	}
}

// Filler consists of zeros. First there are large values for the value log, then small ones for the memtable, under the
// same keys.
const (
	fillerKeys       = 4096               // in one transaction
	fillerBytes      = valueBytes * 3 / 4 // of one value. It is below valueBytes, so it stays out of the value log
	largeFillerKeys  = 8
	largeFillerBytes = 256 << 10
	fillerPause      = 100 * time.Millisecond
)

// Compact frees the disk space of everything that was removed, also recently. It fills the current file of the value
// log and the current memtable with zeros, so that Badger starts new ones. The keys of these zeros begin with
// [Options].Filler. Then it merges all levels into one. This shows which values in the value log are unused, and the
// files with unused values are rewritten.
func (db *DB) Compact(ctx context.Context) error {
	if err := db.merge(ctx, db.fill); err != nil {
		return err
	}
	return db.collect(ctx, anyShare)
}

// merge moves everything that was written before the call into the tables of one level. fill must fill the memtable.
func (db *DB) merge(ctx context.Context, fill func(context.Context) error) error {
	version := db.MaxVersion()
	// The loop below waits for a table with at least this version. If the newest writes were all removals, a merge could
	// drop them, and no table would ever have such a version. So write one key that stays.
	if err := db.Put(db.fillerKeys(1)[0], nil); err != nil {
		return err
	}
	if err := fill(ctx); err != nil {
		return fmt.Errorf("fill the memtable: %w", err)
	}
	for !db.merged(version) {
		if err := sleep.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return db.Flatten(1)
}

// anyShare is a share so close to 0 that a file with any unused value qualifies. Badger does not accept 0 itself.
const anyShare = 1e-9

// collect removes the files of the value log of which at least the given share is unused. The values that are still
// used are first written to a new file. After each file it pauses for as long as that file took, so it works at most half
// of the time.
func (db *DB) collect(ctx context.Context, share float64) error {
	for {
		began := time.Now()
		err := db.RunValueLogGC(share)
		if errors.Is(err, badger.ErrNoRewrite) {
			return nil
		}
		if err == nil {
			err = db.Synced() // Badger itself reports no error if it cannot sync the new file
		}
		if err == nil {
			err = sleep.For(ctx, time.Since(began))
		}
		if err != nil {
			return err
		}
	}
}

// fill writes until Badger starts a new file of the value log and a new memtable. It uses small transactions with
// pauses, because there are other writers.
func (db *DB) fill(ctx context.Context) error {
	if err := db.fillUntilNew(ctx, "*.vlog", db.fillerKeys(largeFillerKeys), make([]byte, largeFillerBytes)); err != nil {
		return err
	}
	return db.fillMemTable(ctx)
}

// fillMemTable is fill for only the memtable.
func (db *DB) fillMemTable(ctx context.Context) error {
	keys := db.fillerKeys(fillerKeys)
	if err := db.fillUntilNew(ctx, "*.mem", keys, make([]byte, fillerBytes)); err != nil {
		return err
	}
	return db.Remove(keys)
}

func (db *DB) fillerKeys(count int) [][]byte {
	keys := make([][]byte, count)
	for n := range keys {
		keys[n] = binary.BigEndian.AppendUint16(slices.Clone(db.filler), uint16(n))
	}
	return keys
}

// fillUntilNew writes the same keys again and again until there is a newer file.
func (db *DB) fillUntilNew(ctx context.Context, pattern string, keys [][]byte, value []byte) error {
	first, err := db.newest(pattern)
	for now := first; err == nil && now == first; {
		err = db.Update(func(txn *badger.Txn) error {
			for _, key := range keys {
				if err := txn.Set(key, value); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			err = sleep.For(ctx, fillerPause)
		}
		if err == nil {
			now, err = db.newest(pattern)
		}
	}
	return err
}

// newest returns the newest of Badger's files that match a pattern. The numbers in their names increase.
func (db *DB) newest(pattern string) (string, error) {
	paths, err := db.files(pattern)
	if err != nil || len(paths) == 0 {
		return "", err
	}
	// A longer name has a higher number. Names of the same length compare as text.
	return slices.MaxFunc(paths, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }), nil
}

// merged reports whether everything up to a version has left the memtables and level 0. Badger does this by itself, but
// Flatten does not move a single table on level 0.
func (db *DB) merged(version uint64) bool {
	for _, t := range db.Tables() {
		if t.Level > 0 && t.MaxVersion >= version {
			return true
		}
	}
	return false
}
