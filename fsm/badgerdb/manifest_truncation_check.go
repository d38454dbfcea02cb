package badgerdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// This file has two checks of Badger's directory before it is opened: for empty logs, and for a truncated MANIFEST. The
// MANIFEST is the file in which Badger lists its tables. Badger treats a truncated one as complete, and deletes the tables that
// it does not list. So a running node records the size of the MANIFEST in a separate file, for the next start to compare.

// removeEmptyLogs removes Badger's memtable logs and value logs with 0 bytes. Badger first creates a new log and then sets its
// size. It also truncates an old log before it removes it. If the process is killed in between, an empty file remains, and Badger
// does not open the directory. If a file is empty because of damage, this is still detected: the state numbers its flushes, and
// the start finds that one is missing.
func removeEmptyLogs(dir string) error {
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return err
		}
		for _, path := range paths {
			info, err := os.Stat(path)
			if err == nil && info.Size() == 0 {
				err = os.Remove(path)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// manifestRecord has the size of Badger's MANIFEST, and its inode. A MANIFEST only grows, until Badger replaces it by another
// file. So the same inode with a smaller size means damage.
//
// After a power failure, the record must not be ahead of the MANIFEST on disk. So a size is recorded only when it has not
// changed for manifestSteady calls of [DB.NoteManifest]. The record itself is not synced. Its file has 20 bytes: the inode
// (8), the size (8), and a checksum of both (4).
type manifestRecord struct {
	Inode, Size uint64
}

const (
	manifestFile       = "MANIFEST"
	manifestRecordFile = "manifest-size"
	manifestSteady     = 20
)

func statManifest(dir string) (n manifestRecord, err error) {
	info, err := os.Stat(filepath.Join(dir, manifestFile))
	if err != nil {
		return n, err
	}
	n.Size = uint64(info.Size())
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		n.Inode = st.Ino
	}
	return n, nil
}

// checkManifest compares the MANIFEST with its record, before Badger deletes the tables that the MANIFEST does not list.
func checkManifest(dir string) error {
	now, err := statManifest(dir)
	if errors.Is(err, fs.ErrNotExist) {
		tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		if err == nil && len(tables) > 0 {
			err = fmt.Errorf("%w: %s is missing beside %d tables", ErrDamaged, filepath.Join(dir, manifestFile), len(tables))
		}
		return err
	}
	if err != nil {
		return err
	}
	b, err := os.ReadFile(filepath.Join(dir, manifestRecordFile))
	if err != nil || len(b) != 20 || binary.BigEndian.Uint32(b[16:]) != checksum(b[:16]) {
		return nil // there is no record, or the record is damaged: then only the MANIFEST counts
	}
	then := manifestRecord{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	if then.Inode == now.Inode && now.Size < then.Size {
		return fmt.Errorf("%w: %s has %d bytes and had %d", ErrDamaged, filepath.Join(dir, manifestFile), now.Size, then.Size)
	}
	return nil
}

// manifestWatch contains the last known size of a directory's MANIFEST.
type manifestWatch struct {
	dir    string
	last   manifestRecord
	steady int // for how many calls of NoteManifest last has not changed
}

// NoteManifest records the size of the MANIFEST. The goroutine that flushes calls it at each tick of its timer. It fails with
// [ErrDamaged] if the MANIFEST is missing. If the record cannot be written, because the disk is full or too many files
// are open, this is not damage: the old record stays, or there is none.
func (db *DB) NoteManifest() error {
	w := &db.manifest
	if w.dir == "" { // the database is only in memory
		return nil
	}
	now, err := statManifest(w.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return err
	}
	if now != w.last {
		w.last, w.steady = now, 0
		return nil
	}
	// Each size is written once, at the tick at which it has been steady for long enough.
	if w.steady++; w.steady != manifestSteady {
		return nil
	}
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, now.Inode), now.Size)
	return os.WriteFile(filepath.Join(w.dir, manifestRecordFile), binary.BigEndian.AppendUint32(b, checksum(b)), 0o640)
}
