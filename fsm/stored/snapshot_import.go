package stored

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// ImportStore imports an export, which is the whole state in a snapshot or a backup, into a new database beside the one in the
// directory presentDir. It verifies that the state is complete, and also returns the part of it that is kept in memory.
func ImportStore(at Location, presentDir string, r io.Reader) (st *Store, res Resident, err error) {
	if st, err = nextStore(at, presentDir); err != nil {
		return nil, res, err
	}
	err = st.load(r)
	if err == nil {
		res, err = st.LoadResident()
	}
	if err == nil {
		err = st.Sync()
	}
	if err != nil {
		return nil, res, errors.Join(err, st.Close(), st.Delete())
	}
	return st, res, nil
}

// nextStore makes an empty, writable store beside the one in presentDir. After db-3 comes db-4.
func nextStore(at Location, presentDir string) (*Store, error) {
	if at.InMemory {
		return newStore("", false, at.Log)
	}
	n, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(presentDir), "db-"))
	if err != nil {
		return nil, fmt.Errorf("directory %s: %w", presentDir, err)
	}
	dir := filepath.Join(at.Dir, fmt.Sprintf("db-%d", n+1))
	if err := os.RemoveAll(dir); err != nil { // of a restore that failed
		return nil, err
	}
	return newStore(dir, false, at.Log)
}

// load writes an export's keys. A WriteBatch can fail after it has committed a part. That is safe only here, because the
// directory is then deleted.
func (st *Store) load(r io.Reader) error {
	batch := st.NewWriteBatch()
	defer batch.Cancel()
	err := readExport(r, func(key, value []byte) error {
		// The first byte of a key is its prefix, and replicated lists the prefixes of the replicated state.
		if key[0] == keyMeta || strings.IndexByte(string(replicated), key[0]) >= 0 {
			return batch.Set(key, value)
		}
		return fmt.Errorf("%w: key %q does not belong in an export", ErrDamaged, key)
	})
	if err != nil {
		return err
	}
	return batch.Flush()
}
