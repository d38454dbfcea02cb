package secure

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"
)

// Folder is the folder of a running node, with the files that the node uses now. Its methods can be called from any
// goroutine.
type Folder struct {
	dir, nodeID string
	files       atomic.Pointer[Files]
	read        contents // the bytes from which files was parsed; only Watch uses it after Open
	logger      *slog.Logger
}

// OtherNodeError means that a folder is valid, but belongs to another node.
type OtherNodeError struct{ Got, Want string }

// Error names both nodes.
func (e *OtherNodeError) Error() string {
	return fmt.Sprintf("this is the folder of node %s, not of node %s", e.Got, e.Want)
}

// Open reads the folder of a node. Without an error, all files are valid and belong to this node.
func Open(dir, nodeID string, logger *slog.Logger) (*Folder, error) {
	if dir == "" {
		return nil, errors.New("the name of the folder with certificates and keys is empty")
	}
	f := &Folder{dir: dir, nodeID: nodeID, logger: logger}
	read, err := readContents(dir)
	if err != nil {
		return nil, err
	}
	if err := f.load(read, time.Now()); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return f, nil
}

// load uses new files if they are valid.
func (f *Folder) load(read contents, now time.Time) error {
	files, err := read.parse(now)
	if err != nil {
		return err
	}
	if files.nodeID != f.nodeID {
		return &OtherNodeError{Got: files.nodeID, Want: f.nodeID}
	}
	f.read = read
	f.files.Store(files)
	return nil
}

// pollEvery is the time between two polls of the files. A change counts when two polls find the same, because files are
// replaced one by one. So a change takes at most two of these times.
const pollEvery = 3 * time.Second

// Watch loads changed files until ctx ends. If they are not valid, it logs this once and keeps the old ones.
func (f *Folder) Watch(ctx context.Context) {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	// last is what the previous poll has found. rejected is the last content that was not valid, and is already in the log.
	last := f.read
	var rejected contents
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		found, err := readContents(f.dir)
		if err != nil {
			// Treat the error like the content of a file without a name. So it too must occur twice, and is logged only once.
			found = contents{"": err.Error()}
		}
		stable := maps.Equal(found, last)
		last = found
		// There is nothing to do if the files are still changing, are in use already, or were rejected before.
		if !stable || maps.Equal(found, f.read) || maps.Equal(found, rejected) {
			continue
		}
		if err == nil {
			err = f.load(found, time.Now())
		}
		if err != nil {
			rejected = found
			f.logger.Error("the changed certificates and keys are not valid: the node continues with the old ones", "folder", f.dir, "error", err)
			continue
		}
		rejected = nil
		f.logger.Info("changed certificates and keys are loaded", "folder", f.dir)
	}
}

// Expires returns for each file with certificates when the first of them expires.
func (f *Folder) Expires() map[string]time.Time { return f.files.Load().expires }

// RootKey returns the public half of a root key, an access key that may do everything. ok is false if there is no root key
// with that id.
func (f *Folder) RootKey(id string) (public ed25519.PublicKey, ok bool) {
	public, ok = f.files.Load().rootKeys[id]
	return public, ok
}
