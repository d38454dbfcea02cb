package dirlock

import (
	"fmt"
	"os"
	"path/filepath"
)

// Lock locks a data directory against other processes. It is taken before any store is opened. So a second
// process gets a clear error and changes nothing.
type Lock struct{ file *os.File }

// Take locks a directory. It creates the directory if it does not exist. owner names the kind of
// process in the error.
func Take(dir, owner string) (*Lock, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	acquired, err := flock(f)
	if err == nil && !acquired {
		err = fmt.Errorf("%s is already running on %s", owner, dir)
	}
	if err != nil {
		f.Close()
		return nil, err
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
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	acquired, err := flock(f)
	return err == nil && !acquired
}
