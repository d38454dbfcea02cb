package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A download is tried several times, because one failure among thousands of requests should not end a restore.
const (
	downloadAttempts = 4
	downloadPause    = 250 * time.Millisecond
)

// downloads copies objects of the backup into a directory. A restore first downloads all that it needs, and only then replays
// the log, because the leader can delete objects during a long replay.
type downloads struct {
	store bucket.Store
	dir   string
}

// path returns the file of an object. The last part of the key is enough: the names of bases (copies of the state) and of log
// objects (ranges of Raft entries) never coincide.
func (d downloads) path(key string) string { return filepath.Join(d.dir, path.Base(key)) }

// fetch downloads the objects that are not in the directory yet. A missing object is no error here: open reports it later.
func (d downloads) fetch(ctx context.Context, keys []string) error {
	return inParallel(ctx, keys, func(ctx context.Context, key string) error {
		if _, err := os.Stat(d.path(key)); err == nil {
			return nil
		}
		if err := download(ctx, d.store, key, d.path(key)); !absent(err) {
			return err
		}
		return nil
	})
}

// open opens an object that was fetched. It fails with [bucket.ErrNotFound] if the object was missing.
func (d downloads) open(key string) (*os.File, error) {
	f, err := os.Open(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, bucket.ErrNotFound
	}
	return f, err
}

// download copies one object into a file. After an error, the file does not exist.
func download(ctx context.Context, store bucket.Store, key, file string) error {
	for attempt := 1; ; attempt++ {
		err := downloadOnce(ctx, store, key, file)
		if err == nil {
			return nil
		}
		os.Remove(file) // it may not exist
		if absent(err) || errors.Is(err, bucket.ErrDenied) || attempt == downloadAttempts || sleep.For(ctx, downloadPause) != nil {
			return fmt.Errorf("download %s: %w", key, err)
		}
	}
}

func downloadOnce(ctx context.Context, store bucket.Store, key, file string) error {
	r, err := store.Get(ctx, key, 0, bucket.ToEnd)
	if err != nil {
		return err
	}
	defer r.Close()
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}
