package stored

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/internal/memory"
)

// Store is the Badger database of the state, with what is needed to read and write it. This file opens it.
//
// The database is in a directory such as db-1, which the file CURRENT names. A restore builds the next one, db-2, beside it, and then
// switches CURRENT.
type Store struct {
	*badgerdb.DB
	Packer  *packer // compresses and decompresses values
	Flushes uint64  // the number of the last flush: see lost_flush_detection.go; only the flusher uses it

	openedAt  uint64        // the number of the last flush when the store was opened
	threadIDs indexProgress // how much of the index of thread ids is built
	roots     indexProgress // the same for the index of root threads
	names     *namePages    // the pages of the [NameIndex] that LoadResident has built

	// unfinished caches the segments of records in the middle of which a read has ended. The reader's next page begins there.
	unfinished *memory.Cache[segmentName, segment]
}

// newStore opens the store in a directory, or in memory if dir is empty. A large flush is written in several transactions: see
// large_flush.go. newStore fails if Badger's transactions cannot have the size that this needs (TxnBytes and TxnKeys).
func newStore(dir string, readOnly bool, log *slog.Logger) (*Store, error) {
	db, err := badgerdb.Open(badgerdb.Options{
		Dir: dir, ReadOnly: readOnly, Filler: []byte{KeyFiller}, Logger: log,
		TxnBytes: cutBytes + 64<<10,
		TxnKeys:  cutKeys + 1,
	})
	if err != nil {
		return nil, fmt.Errorf("fsm: %w", err)
	}
	p, err := newPacker()
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s := &Store{DB: db, Packer: p, unfinished: memory.NewCache[segmentName, segment](unfinishedBytes)}
	if dir != "" {
		if err := s.finishLargeFlush(log); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

// Close waits for the views that still read and closes the database.
func (s *Store) Close() error {
	err := errors.Join(s.DB.Close(), s.names.close())
	s.Packer.close()
	if err != nil {
		return fmt.Errorf("fsm: close: %w", err)
	}
	return nil
}

// CurrentFile names, in [Location.Dir], the directory in use; it is replaced by rename.
const CurrentFile = "CURRENT"

// IndexFolder, in [Location.Dir], has the files of the search index. Versions without that index remove it.
const IndexFolder = "index"

// Location says where a state is kept.
type Location struct {
	Dir      string // with the file CURRENT and the databases
	InMemory bool   // for tests: nothing survives the process, and Dir is not used
	Log      *slog.Logger
}

// OpenStore opens the database in use, or begins an empty one.
func OpenStore(at Location) (*Store, error) {
	if at.InMemory {
		return newStore("", false, at.Log)
	}
	if err := os.MkdirAll(at.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("fsm: %w", err)
	}
	name, err := currentName(at.Dir)
	if errors.Is(err, os.ErrNotExist) {
		name, err = "db-1", nil
	}
	if err == nil {
		err = repairCurrent(at.Dir, name)
	}
	if err != nil {
		return nil, err
	}
	removeOthers(at.Dir, name, at.Log)
	dir := filepath.Join(at.Dir, name)
	return newStore(dir, false, at.Log)
}

// currentName returns the directory in use, or [os.ErrNotExist] if dir has never had a state.
func currentName(dir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, CurrentFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("fsm: %w", err)
	}
	databases, globErr := filepath.Glob(filepath.Join(dir, "db-*"))
	if globErr != nil {
		return "", fmt.Errorf("fsm: %w", globErr)
	}
	for _, path := range databases {
		if err == nil && filepath.Base(path) == string(b) {
			return string(b), nil
		}
	}
	// CURRENT is missing, or names no directory that exists.
	switch len(databases) {
	case 0: // CURRENT is written before its directory is created
		return string(b), err
	// The only database must be the one in use, because a second one exists only during a restore.
	case 1:
		return filepath.Base(databases[0]), nil
	}
	return "", fmt.Errorf("%w: %s says %q, which is not there", ErrDamaged, filepath.Join(dir, CurrentFile), b)
}

// repairCurrent writes name into the file CURRENT, unless it is already there.
func repairCurrent(dir, name string) error {
	if b, err := os.ReadFile(filepath.Join(dir, CurrentFile)); err == nil && string(b) == name {
		return nil
	}
	return SwitchCurrent(dir, name)
}

// SwitchCurrent makes name the directory in use, durably.
func SwitchCurrent(dir, name string) error {
	if err := durable.WriteFile(filepath.Join(dir, CurrentFile), []byte(name)); err != nil {
		return fmt.Errorf("fsm: switch to %s: %w", name, err)
	}
	return nil
}

// removeOthers deletes what an interrupted restore left behind.
func removeOthers(dir, keep string, log *slog.Logger) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // the open that follows says why
	}
	for _, e := range entries {
		if e.Name() != keep && e.Name() != CurrentFile && e.Name() != IndexFolder {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				log.Warn("cannot remove a leftover", "path", e.Name(), "error", err)
			}
		}
	}
}
