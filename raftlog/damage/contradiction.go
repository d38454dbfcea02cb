package damage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// ErrContradicted means that the cluster has other entries than those that this node knows to be committed. The node's data are
// not damaged, and can have the only copy of acknowledged writes. So they are never repaired.
var ErrContradicted = errors.New("the other nodes contradict entries that this node has committed, as after a start of one of them on an old copy of its data directory. " +
	"This directory can have the only copy of acknowledged writes, so keep it, and read \"An old copy of a disk\" in the guide to repairs")

const contradictionFile = "contradicted.txt"

// noteContradiction keeps the node from starting again. A snapshot of the others would replace its data.
func noteContradiction(dir string, err error) error {
	if CheckContradiction(dir) != nil {
		return nil // the first note has the details
	}
	return durable.WriteFile(filepath.Join(dir, contradictionFile), []byte(err.Error()+"\n"))
}

// CheckContradiction returns an error that wraps [ErrContradicted] if the node has stopped with that error before.
func CheckContradiction(dir string) error {
	path := filepath.Join(dir, contradictionFile)
	_, err := os.Stat(path)
	switch {
	case err == nil:
		return fmt.Errorf("%w (see %s)", ErrContradicted, path)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// ClearContradiction lets the node start again. That is safe only if it has left its cluster.
func ClearContradiction(dir string) error {
	if err := os.RemoveAll(filepath.Join(dir, contradictionFile)); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}
