package datadir

import (
	"os"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// An empty file marks a node that has always been the only member of its cluster. Such a node can still have a --bootstrap list
// with other nodes: the operator has first started it alone, and has extended the list later. That adds no members, so the
// listed nodes have never had this node's data. A repair must therefore not copy their state, and the node must check that they
// have not formed a second cluster (a split brain).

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
