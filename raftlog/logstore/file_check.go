package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/raftlog/damage"
)

// CheckFiles returns an error that wraps [damage.ErrLog] if another program has deleted or moved a file of the log. Reads
// and writes do not show this, because an open file works without its name.
func (c *Log) CheckFiles() error {
	for _, path := range c.files() {
		// The log itself can have deleted the file meanwhile. So the file counts as missing only if the log still lists it.
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && slices.Contains(c.files(), path) {
			return fmt.Errorf("%w: another program has deleted or moved %s", damage.ErrLog, path)
		}
	}
	return nil
}

func (b *boltLog) files() []string { return []string{filepath.Join(b.dir, boltFile)} }

func (w *walLog) files() []string {
	return append(w.segments.paths(), filepath.Join(w.dir, metadb.FileName))
}

// usedSegments is a file system that remembers which files raft-wal has opened and not deleted.
type usedSegments struct {
	types.VFS

	mu   sync.Mutex
	used map[string]struct{}
}

func (u *usedSegments) paths() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Sorted(maps.Keys(u.used))
}

// opened remembers a file, unless opening it has failed. It returns err.
func (u *usedSegments) opened(dir, name string, err error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil {
		u.used[filepath.Join(dir, name)] = struct{}{}
	}
	return err
}

// Create implements types.VFS.
func (u *usedSegments) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := u.VFS.Create(dir, name, size)
	return f, u.opened(dir, name, err)
}

// OpenWriter implements types.VFS.
func (u *usedSegments) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := u.VFS.OpenWriter(dir, name)
	return f, u.opened(dir, name, err)
}

// OpenReader implements types.VFS.
func (u *usedSegments) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := u.VFS.OpenReader(dir, name)
	return f, u.opened(dir, name, err)
}

// Delete implements types.VFS.
func (u *usedSegments) Delete(dir, name string) error {
	u.mu.Lock()
	delete(u.used, filepath.Join(dir, name))
	u.mu.Unlock()
	return u.VFS.Delete(dir, name)
}
