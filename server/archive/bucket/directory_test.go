package bucket_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/storesuite"
	"github.com/runlog/runlog/server/archive/bucket"
)

func open(t *testing.T, c bucket.Config) bucket.Store {
	t.Helper()
	s, err := bucket.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDirectory(t *testing.T) {
	t.Parallel()
	storesuite.Run(t, open(t, bucket.Config{URL: filepath.Join(t.TempDir(), "new", "archive"), Create: true}))
}

// A directory that has disappeared must not look like an empty archive, and must not come back empty.
func TestMissingDirectory(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), filepath.Join(t.TempDir(), "archive")
	s := open(t, bucket.Config{URL: dir})
	_, readErr := bucket.Read(ctx, s, "a/x", 0, bucket.ToEnd)
	_, listErr := s.List(ctx, "a/")
	_, foldersErr := s.Folders(ctx, "")
	for i, err := range []error{readErr, listErr, foldersErr, s.Put(ctx, "a/x", strings.NewReader("x")), s.Swap(ctx, "x", nil, []byte("x")), s.Delete(ctx, "a/x")} {
		if !errors.Is(err, bucket.ErrNoDirectory) || errors.Is(err, bucket.ErrNotFound) || !strings.Contains(err.Error(), dir) {
			t.Errorf("call %d returns %v", i, err)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the store has created its directory")
	}
}

func TestUnfinishedFiles(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s := open(t, bucket.Config{URL: dir})
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- s.Put(ctx, "mine/packs/1", r) }()
	if _, err := w.Write([]byte("erased text")); err != nil {
		t.Fatal(err)
	}
	objects, err := s.List(ctx, "")
	folders, foldersErr := s.Folders(ctx, "")
	if err != nil || foldersErr != nil || len(objects)+len(folders) > 0 {
		t.Errorf("an unfinished object is listed: %v, %v, errors %v, %v", objects, folders, err, foldersErr)
	}
	for _, c := range []struct {
		prefix string
		before time.Duration
		left   int
	}{{"other/", time.Hour, 1}, {"mine/", -time.Hour, 1}, {"mine/", time.Hour, 0}} {
		err := s.DropUnfinished(ctx, c.prefix, time.Now().Add(c.before))
		if files, _ := os.ReadDir(filepath.Join(dir, "mine", "packs")); err != nil || len(files) != c.left {
			t.Errorf("%+v: %d files are left, error %v", c, len(files), err)
		}
	}
	w.Close()
	if err := <-done; err == nil {
		t.Error("Put succeeded without its file")
	}
}

func TestOtherUsersCannotReadTheDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := open(t, bucket.Config{URL: dir}).Put(t.Context(), "base/1", strings.NewReader("keys")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"base", "base/1"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		} else if info.Mode().Perm()&0o007 != 0 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
	}
}
