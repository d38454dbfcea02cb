package dirlock

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// Lock locks a data directory against other processes. It is taken before any store is opened. So a second
// process gets a clear error and changes nothing.
type Lock struct{ file *flock.Flock }

// Take locks a directory. It creates the directory if it does not exist. owner names the kind of
// process in the error.
func Take(dir, owner string) (*Lock, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f := flock.New(filepath.Join(dir, "lock"), flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(0o644))
	acquired, err := f.TryLock()
	if err != nil {
		return nil, err
	}
	if !acquired {
		return nil, fmt.Errorf("%s is already running on %s", owner, dir)
	}
	return &Lock{f}, nil
}

// TakeStopped locks the directory of a node that must not be running. The directory must exist.
func TakeStopped(dir string) (*Lock, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	return Take(dir, "a node")
}

// Release releases the lock. The lock file stays: removing it could remove the lock of another process.
func (l *Lock) Release() error { return l.file.Close() }

// Taken reports whether a process uses the data directory. To find out, it takes the lock for a moment. It creates nothing.
func Taken(dir string) bool {
	f := flock.New(filepath.Join(dir, "lock"), flock.SetFlag(os.O_RDWR))
	defer f.Close()
	acquired, err := f.TryLock()
	return err == nil && !acquired
}
