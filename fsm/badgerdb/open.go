package badgerdb

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

const (
	// Values of at least valueBytes are written once, to a file of the value log. The tables are merged again and
	// again. They contain only the positions of these values. A run's head changes often, and is usually smaller.
	valueBytes    = 512
	valueLogBytes = 64 << 20
)

// Options are the options of [Open].
type Options struct {
	Dir      string // empty: the database is only in memory
	ReadOnly bool   // fails with [badger.ErrTruncateNeeded] if the last process that wrote was killed
	// TxnBytes and TxnKeys are the size that one transaction must be able to have.
	TxnBytes, TxnKeys int64
	// Filler is a key prefix that nothing else uses. [DB.Compact] writes zeros under it, to make Badger start new files.
	Filler []byte
	Logger *slog.Logger
}

// Open opens a directory, or creates an empty one. It fails if transactions cannot have the requested size.
func Open(o Options) (*DB, error) {
	if o.Dir != "" {
		if err := checkManifest(o.Dir); err != nil {
			return nil, err
		}
		if err := removeEmptyLogs(o.Dir); err != nil {
			return nil, err
		}
	}
	log := &badgerLog{log: o.Logger}
	size, logsMayNotFit, err := memTableSize(o.Dir)
	if err != nil {
		return nil, err
	}
	opt := settings(o, log, size)
	// A killed process may have left logs of memtables that do not fit into a memtable of the chosen size. Open the directory
	// once with the largest size that any version has used, and close it. That writes the logs to tables, after which any size
	// works.
	if logsMayNotFit {
		opt = opt.WithMemTableSize(largestMemTable)
		if !o.ReadOnly {
			db, err := openBadger(opt)
			if err == nil {
				err = db.Close()
			}
			if err != nil {
				return nil, fmt.Errorf("open %s after a killed process: %w", o.Dir, err)
			}
			opt = opt.WithMemTableSize(size)
		}
	}
	db, err := openBadger(opt)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", o.Dir, err)
	}
	if db.MaxBatchSize() < o.TxnBytes || db.MaxBatchCount() < o.TxnKeys {
		db.Close()
		return nil, fmt.Errorf("a transaction can have %d bytes and %d keys, but %d and %d may be needed",
			db.MaxBatchSize(), db.MaxBatchCount(), o.TxnBytes, o.TxnKeys)
	}
	closing := make(chan struct{})
	// The throttle slows compactions down. It must not do so while tables pile up on level 0 (urgent), because Badger blocks
	// writers at three of them.
	log.throttle.Store(&throttle{urgent: func() bool { return db.Levels()[0].NumTables > 1 }, closing: closing})
	return &DB{DB: db, log: log, dir: o.Dir, filler: o.Filler, closing: closing, manifest: manifestWatch{dir: o.Dir}}, nil
}

// settings returns Badger's options. They limit its memory: at most three memtables, and the tables that a compaction
// writes, each with a few MiB. These tables are not compressed, because this would take more than twice the memory.
// Large values are compressed before they are stored.
//
// Wrong checksums must be found when the directory is opened, because later Badger can return "not found" instead.
func settings(o Options, log badger.Logger, memTable int64) badger.Options {
	opt := badger.DefaultOptions(o.Dir).
		WithInMemory(o.Dir == "").
		WithReadOnly(o.ReadOnly).
		WithLogger(log).
		WithSyncWrites(true).
		WithNumVersionsToKeep(1).
		WithDetectConflicts(false).
		WithMetricsEnabled(false).
		WithMemTableSize(memTable).
		WithNumMemtables(1).
		WithNumCompactors(2).
		// New tables are merged at once, so that removed data disappears: see [DB.Compact]. From four tables on, Badger
		// would merge them with each other, and use 256 MiB of memory for that.
		WithNumLevelZeroTables(1).
		WithNumLevelZeroTablesStall(3).
		WithBaseTableSize(2 << 20).
		WithBaseLevelSize(16 << 20).
		WithBlockCacheSize(16 << 20).
		WithIndexCacheSize(32 << 20).
		WithCompression(options.None).
		WithChecksumVerificationMode(options.OnTableRead).
		WithValueThreshold(valueBytes).
		WithValueLogFileSize(valueLogBytes).
		WithCompactL0OnClose(false)
	opt.TableSizeMultiplier = 1 // a merge builds up to 13 tables at once, and each takes twice its size of memory
	if o.Dir == "" {
		// There is no value log, so a value has at most 1 MiB and counts in its transaction. The largest memtable of this
		// version allows transactions of 2.4 MiB, which is enough for o.TxnBytes and one such value.
		opt = opt.WithMemTableSize(mostMemTable).WithValueThreshold(1 << 20)
	}
	return opt
}

// openBadger opens Badger, and converts a panic into an error. Badger maps its files into memory, so a truncated file causes a
// memory fault. A panic or a fault therefore counts as damage. The exception is a full disk, which also causes a fault: so
// trySpace is asked first. Only the panics and faults of this goroutine can be caught, not those of the goroutines on which
// Badger opens its tables.
func openBadger(opt badger.Options) (db *badger.DB, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			db, err = nil, trySpace(opt.Dir)
			if err == nil {
				err = fmt.Errorf("%w: %v", ErrDamaged, p)
			}
		}
	}()
	// After a kill, countOrphans lets Badger's garbage collection find the values whose keys were never written.
	if err = countOrphans(opt); err == nil {
		db, err = badger.Open(opt)
	}
	if err != nil {
		return nil, openError(err)
	}
	return db, nil
}

// trySpace fails if dir has no space for another MiB. The free space of the disk is not enough to know, because there
// are quotas.
func trySpace(dir string) error {
	f, err := os.CreateTemp(dir, "space-*.tmp")
	if err != nil {
		return err
	}
	if err = os.Remove(f.Name()); err == nil { // first remove the name, so that no file remains in any case
		_, err = f.Write(make([]byte, 1<<20))
	}
	return errors.Join(err, f.Close())
}

// openError decides whether an error from opening Badger means that files are damaged. Badger returns only the text of
// the cause, not the error itself.
func openError(err error) error {
	// These causes lie in the machine (space, descriptors, memory, permissions) or in a killed process, not in damaged files.
	for _, otherCause := range []error{
		syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.EAGAIN, syscall.EDQUOT,
		badger.ErrTruncateNeeded,
	} {
		if strings.Contains(err.Error(), otherCause.Error()) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}
