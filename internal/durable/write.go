package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteFile replaces the file at path with a file that contains b. When it has returned nil, b survives a crash. If the machine
// crashes during the call, the file has either its old content or b.
//
// It first writes path.tmp, which a crash can leave behind. After an error it removes that file, because the disk may be full.
func WriteFile(path string, b []byte) error { return writeFile(path, b, 0o640) }

// WriteSecret is like WriteFile, but only the owner can read the file.
func WriteSecret(path string, b []byte) error { return writeFile(path, b, 0o600) }

func writeFile(path string, b []byte, mode os.FileMode) error {
	tmp := path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	if mode == 0o600 {
		err = f.Chmod(mode) // the file of an earlier crash may have another mode
	}
	if err == nil {
		_, err = f.Write(b)
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		_ = os.Remove(tmp)
		return fmt.Errorf("write %s: %w", path, err)
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes earlier renames and creations in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// File is the part of an os.File that [SyncData] needs.
type File interface {
	Fd() uintptr
	Sync() error
}

// MakeDir creates a directory and its missing parents. When it has returned nil, the directory survives a
// crash.
func MakeDir(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) {
		if err := MakeDir(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(path, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	// Also sync if the directory already existed, because its creator may have crashed before this step.
	return SyncDir(parent)
}
