package datadir

import (
	"os"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// An empty file marks a node that has always been the only member of its cluster. The nodes of its bootstrap list have never
// had its data. The check for a split brain and the repair both need to know this.

func alonePath(dir string) string { return filepath.Join(dir, "raft", "alone") }

// Alone reports whether dir has the mark of a node that has always been the only member of its cluster.
func Alone(dir string) bool {
	_, err := os.Lstat(alonePath(dir))
	return err == nil
}

// SetAlone sets or removes that mark, durably.
func SetAlone(dir string, alone bool) error {
	path := alonePath(dir)
	switch {
	case alone == Alone(dir):
		return nil
	case alone:
		return durable.WriteFile(path, nil)
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
