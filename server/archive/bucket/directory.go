package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/internal/durable"
)

// This file implements [Store] with a directory, which all nodes must share. A write goes to a temporary file that is then
// renamed, so an object appears completely or not at all.

const (
	// The backup of the Raft log and of the state contains signing keys, so other users get no access.
	folderMode = 0o770
	fileMode   = 0o660

	// unfinished begins the name of a file that Put is still writing. No key has a name that begins with a dot.
	unfinished = ".unfinished-"
)

// directory is a store in the directory with this absolute path. Each object is a file. A system call cannot be
// cancelled, so a file system that hangs also blocks the methods: see [cancellableStore].
type directory string

func openDirectory(name string, create bool) (Store, error) {
	root, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	// checkAtStart gives up without an error if the file system hangs, because a node must start while its archive is down.
	return directory(root), checkAtStart(func() error {
		if create {
			if err := makeFolder(root, ""); err != nil {
				return fmt.Errorf("create the directory of the archive: %w", err)
			}
		}
		if info, err := os.Stat(root); err == nil && !info.IsDir() {
			return fmt.Errorf("the archive %s is a file, not a directory", root)
		}
		return nil
	})
}

func (d directory) String() string { return string(d) }

func (d directory) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

func (d directory) Put(ctx context.Context, key string, r io.Reader) error {
	return d.failed("write", key, d.write(ctx, key, r, func() error { return nil }))
}

// Swap implements [Store]. It writes next only if the object still has the content old, or is missing and old is nil. It is
// not atomic: it compares directly before the rename.
func (d directory) Swap(ctx context.Context, key string, old, next []byte) error {
	return d.failed("replace", key, d.write(ctx, key, bytes.NewReader(next), func() error {
		found, err := os.ReadFile(d.path(key))
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNotFound
		}
		return compare(old, found, err)
	}))
}

// write writes and syncs a temporary file. If allowed then returns nil, write gives the file its name.
func (d directory) write(ctx context.Context, key string, r io.Reader, allowed func() error) error {
	if err := errors.Join(ctx.Err(), CheckKey(key)); err != nil {
		return err
	}
	folder := filepath.Dir(d.path(key))
	if err := makeFolder(folder, string(d)); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(folder, unfinished+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if _, err = io.Copy(f, cancellable{ctx.Err, r}); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := errors.Join(allowed(), ctx.Err()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), d.path(key)); err != nil {
		return err
	}
	return durable.SyncDir(folder)
}

// makeFolder durably creates a folder and its missing parents, except root. If the archive's own directory is missing, writes
// must fail instead of beginning an empty archive. With an empty root, all parents are created.
func makeFolder(folder, root string) error {
	_, err := os.Stat(folder)
	parent := filepath.Dir(folder)
	if !errors.Is(err, fs.ErrNotExist) || folder == root || folder == parent {
		return err
	}
	if err := makeFolder(parent, root); err != nil {
		return err
	}
	if err := os.Mkdir(folder, folderMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(parent)
}

func (d directory) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := errors.Join(ctx.Err(), CheckKey(key), checkRange(offset, length)); err != nil {
		return nil, d.failed("read", key, err)
	}
	f, err := os.Open(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotFound
	}
	if err != nil {
		return nil, d.failed("read", key, err)
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case info.IsDir():
		err = ErrNotFound
	case offset+max(length, 1) > info.Size() && (offset > 0 || length != ToEnd):
		// The file lacks a requested byte. With ToEnd, the byte at offset must exist, but an empty file can be read as a whole.
		err = ErrTooShort
	case length == ToEnd:
		length = info.Size() - offset
	}
	if err != nil {
		f.Close()
		return nil, d.failed("read", key, err)
	}
	return readCloser{cancellable{ctx.Err, io.NewSectionReader(f, offset, length)}, f}, nil
}

func (d directory) List(ctx context.Context, prefix string) ([]Object, error) {
	var objects []Object
	err := d.walk(ctx, prefix, func(key string, info fs.FileInfo) error {
		if CheckKey(key) == nil {
			objects = append(objects, Object{key, info.Size()})
		}
		return nil
	})
	if err != nil {
		return nil, d.failed("list", prefix, err)
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
	return objects, nil
}

func (d directory) Folders(ctx context.Context, folder string) ([]string, error) {
	var names []string
	err := d.walk(ctx, folder, func(key string, _ fs.FileInfo) error {
		name, _, below := strings.Cut(strings.TrimPrefix(key, folder), "/")
		if !below || CheckKey(key) != nil {
			return nil
		}
		names = append(names, name)
		return fs.SkipDir // one object is enough to list the folder
	})
	if err != nil {
		return nil, d.failed("list", folder, err)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (d directory) Delete(ctx context.Context, key string) error {
	if err := errors.Join(ctx.Err(), CheckKey(key)); err != nil {
		return d.failed("delete", key, err)
	}
	err := os.Remove(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		err = d.exists()
	} else if err == nil {
		err = durable.SyncDir(filepath.Dir(d.path(key)))
	}
	return d.failed("delete", key, err)
}

func (d directory) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return d.failed("remove unfinished files in", prefix, d.walk(ctx, prefix, func(key string, info fs.FileInfo) error {
		if !strings.HasPrefix(info.Name(), unfinished) || !info.ModTime().Before(before) {
			return nil
		}
		if err := os.Remove(d.path(key)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}))
}

func (d directory) Warnings(context.Context, string) ([]string, error) { return nil, nil }

// walk visits the files whose paths begin with prefix. It follows symbolic links, as Get does. If visit returns
// fs.SkipDir, walk skips the rest of that file's folder.
func (d directory) walk(ctx context.Context, prefix string, visit func(key string, info fs.FileInfo) error) error {
	if err := errors.Join(ctx.Err(), checkPrefix(prefix)); err != nil {
		return err
	}
	folder, begin := path.Split(prefix)
	entries, err := os.ReadDir(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return d.exists()
	} else if err != nil {
		return err
	}
	for _, entry := range entries {
		key := folder + entry.Name()
		// A mounted file system has lost+found, which only root can read.
		if !strings.HasPrefix(entry.Name(), begin) || key == "lost+found" {
			continue
		}
		info, err := os.Stat(d.path(key))
		switch {
		case err != nil:
		case !info.IsDir():
			err = visit(key, info)
		case CheckKey(key) == nil:
			err = d.walk(ctx, key+"/", visit)
		}
		if errors.Is(err, fs.SkipDir) {
			return nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // another process may have deleted the file
			return err
		}
	}
	return nil
}

// exists returns ErrNoDirectory if the directory is missing.
func (d directory) exists() error {
	_, err := os.Stat(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNoDirectory
	}
	return err
}

// failed adds the action and the cause to an error, which may be nil.
func (d directory) failed(action, key string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		err = fmt.Errorf("%w: %w", ErrDenied, err)
	case errors.Is(err, ErrNotFound), errors.Is(err, fs.ErrNotExist):
		// If the whole directory is gone, nothing is known about the object.
		if missing := d.exists(); missing != nil {
			err = missing
		}
	}
	return fmt.Errorf("%s %s/%s: %w", action, d, key, err)
}

// cancellable is a reader that fails as soon as cancelled returns an error.
type cancellable struct {
	cancelled func() error
	r         io.Reader
}

func (c cancellable) Read(p []byte) (int, error) {
	if err := c.cancelled(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

type readCloser struct {
	io.Reader
	io.Closer
}
