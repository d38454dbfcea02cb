// Package storesuite tests that a [bucket.Store] keeps the promises of its interface. The directory, the store in
// memory and S3 all pass the same tests.
package storesuite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/runlog/runlog/server/archive/bucket"
)

// Run runs the tests in folders of an empty store.
func Run(t *testing.T, s bucket.Store) {
	for name, test := range map[string]func(*testing.T, bucket.Store){
		"readers":            readers,
		"ranges":             ranges,
		"failed-put":         failedPut,
		"swap":               swap,
		"listings":           listings,
		"names":              names,
		"invalid-keys":       invalidKeys,
		"cancelled":          cancelled,
		"trial":              trial,
		"concurrent-writers": concurrentWriters,
	} {
		t.Run(name, func(t *testing.T) { test(t, bucket.Sub(s, name)) })
	}
}

func put(t *testing.T, s bucket.Store, key, content string) {
	t.Helper()
	if err := s.Put(t.Context(), key, bytes.NewReader([]byte(content))); err != nil {
		t.Fatal(err)
	}
}

func expectContent(t *testing.T, s bucket.Store, key, want string) {
	t.Helper()
	if got, err := bucket.Read(t.Context(), s, key, 0, bucket.ToEnd); err != nil || string(got) != want {
		t.Errorf("%s has %d bytes %.40q, error %v; want %d bytes %.40q", key, len(got), got, err, len(want), want)
	}
}

func expectKeys(t *testing.T, s bucket.Store, prefix string, want ...string) {
	t.Helper()
	objects, err := s.List(t.Context(), prefix)
	var got []string
	for _, o := range objects {
		got = append(got, o.Key)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the keys that begin with %q are %q, error %v; want %q", prefix, got, err, want)
	}
}

func trial(t *testing.T, s bucket.Store) {
	if err := bucket.Try(t.Context(), s, "x"); err != nil {
		t.Error(err)
	}
	expectKeys(t, s, "")
}

func readers(t *testing.T, s bucket.Store) {
	noise := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	begun := strings.NewReader("skip the rest")
	_, _ = io.CopyN(io.Discard, begun, 5)
	for _, c := range []struct {
		r    io.Reader
		want string
	}{
		{bytes.NewReader(noise), string(noise)},
		{iotest.HalfReader(bytes.NewReader(noise[1:])), string(noise[1:])},
		{io.NewSectionReader(bytes.NewReader(noise), 7, 1000), string(noise[7:1007])},
		{begun, "the rest"},
		{bytes.NewReader(nil), ""},
		{io.MultiReader(), ""},
	} {
		if err := s.Put(t.Context(), "a/b", c.r); err != nil {
			t.Fatal(err)
		}
		expectContent(t, s, "a/b", c.want)
		if objects, err := s.List(t.Context(), ""); err != nil || !slices.Equal(objects, []bucket.Object{{Key: "a/b", Size: int64(len(c.want))}}) {
			t.Errorf("the listing is %v, error %v; want one object of %d bytes", objects, err, len(c.want))
		}
	}
}

func ranges(t *testing.T, s bucket.Store) {
	put(t, s, "in/digits", "0123456789")
	put(t, s, "empty", "")
	for _, c := range []struct {
		key            string
		offset, length int64
		want           string
		err            error
	}{
		{"in/digits", 0, 1, "0", nil},
		{"in/digits", 0, 10, "0123456789", nil},
		{"in/digits", 3, 4, "3456", nil},
		{"in/digits", 9, 1, "9", nil},
		{"in/digits", 7, bucket.ToEnd, "789", nil},
		{"in/digits", 0, 11, "", bucket.ErrTooShort},
		{"in/digits", 9, 2, "", bucket.ErrTooShort},
		{"in/digits", 10, 1, "", bucket.ErrTooShort},
		{"in/digits", 10, bucket.ToEnd, "", bucket.ErrTooShort},
		{"in/digits", 500, 5, "", bucket.ErrTooShort},
		{"empty", 0, 1, "", bucket.ErrTooShort},
		{"missing", 0, bucket.ToEnd, "", bucket.ErrNotFound},
		{"missing/too", 5, 5, "", bucket.ErrNotFound},
	} {
		if got, err := bucket.Read(t.Context(), s, c.key, c.offset, c.length); string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s from %d with length %d is %q, error %v; want %q, error %v", c.key, c.offset, c.length, got, err, c.want, c.err)
		}
	}
	for _, r := range [][2]int64{{-1, 1}, {0, 0}, {0, -2}} {
		if _, err := bucket.Read(t.Context(), s, "in/digits", r[0], r[1]); err == nil || saysDamage(err) {
			t.Errorf("offset %d with length %d gives error %v", r[0], r[1], err)
		}
	}
}

func saysDamage(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrTooShort)
}

func failedPut(t *testing.T, s bucket.Store) {
	put(t, s, "old", "kept")
	for _, broken := range []error{errors.New("the source broke"), io.ErrUnexpectedEOF} {
		for _, key := range []string{"old", "new"} {
			if err := s.Put(t.Context(), key, io.MultiReader(strings.NewReader("half"), iotest.ErrReader(broken))); !errors.Is(err, broken) {
				t.Errorf("Put returns %v, want %v", err, broken)
			}
		}
	}
	if err := s.DropUnfinished(t.Context(), "", time.Now().Add(time.Hour)); err != nil {
		t.Error(err)
	}
	expectKeys(t, s, "", "old")
	expectContent(t, s, "old", "kept")
}

func swap(t *testing.T, s bucket.Store) {
	for i, c := range []struct {
		old, next []byte
		err       error
	}{
		{[]byte("a"), []byte("x"), bucket.ErrChanged},
		{[]byte{}, []byte("x"), bucket.ErrChanged},
		{nil, []byte("a"), nil},
		{nil, []byte("x"), bucket.ErrChanged},
		{[]byte("b"), []byte("x"), bucket.ErrChanged},
		{[]byte("a"), []byte("b"), nil},
		{[]byte("a"), []byte("x"), bucket.ErrChanged},
	} {
		if err := s.Swap(t.Context(), "owner", c.old, c.next); !errors.Is(err, c.err) {
			t.Errorf("swap %d returns %v, want %v", i, err, c.err)
		}
	}
	expectContent(t, s, "owner", "b")
	expectKeys(t, s, "", "owner")
}

func listings(t *testing.T, s bucket.Store) {
	expectKeys(t, s, "")
	keys := []string{"a-b/x", "a/log/0010", "a/log/0012", "a/log/0020", "a/owner", "ab/deep/er/x", "file"}
	for _, key := range slices.Backward(keys) {
		put(t, s, key, key)
	}
	expectKeys(t, s, "", keys...)
	expectKeys(t, s, "a", keys[:6]...)
	expectKeys(t, s, "a/", keys[1:5]...)
	expectKeys(t, s, "a/log/001", keys[1:3]...)
	expectKeys(t, s, "nothing/here/")
	expectKeys(t, bucket.Sub(s, "a"), "o", "owner")
	for folder, want := range map[string][]string{"": {"a", "a-b", "ab"}, "a/": {"log"}, "a/log/": nil, "nothing/": nil} {
		if got, err := s.Folders(t.Context(), folder); err != nil || !slices.Equal(got, want) {
			t.Errorf("the folders in %q are %q, error %v; want %q", folder, got, err, want)
		}
	}
	for _, key := range []string{"a/log/0012", "a/log/0012", "never/there"} {
		if err := s.Delete(t.Context(), key); err != nil {
			t.Error(err)
		}
	}
	expectKeys(t, s, "a/log/", "a/log/0010", "a/log/0020")
	if err := s.Delete(t.Context(), "ab/deep/er/x"); err != nil {
		t.Error(err)
	}
	if got, err := s.Folders(t.Context(), ""); err != nil || !slices.Equal(got, []string{"a", "a-b"}) {
		t.Errorf("after the last object of ab was deleted, the folders are %q, error %v", got, err)
	}
	if _, err := bucket.Read(t.Context(), s, "a/log/0012", 0, bucket.ToEnd); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("reading a deleted object gives error %v", err)
	}
}

// names uses characters that have a meaning in URLs or XML.
func names(t *testing.T, s bucket.Store) {
	keys := []string{"a b+c/50%25", "tables/runs/day=2026-01-31/3-1.parquet", "x&y<z>", "größe/日本"}
	for _, key := range keys {
		put(t, s, key, key)
		expectContent(t, s, key, key)
		expectKeys(t, s, key, key)
	}
}

func invalidKeys(t *testing.T, s bucket.Store) {
	put(t, s, "other/x", "kept")
	mine := bucket.Sub(s, "mine")
	for _, key := range []string{"", "../other/x", "a/../../other/x", "/x", "a//b", "a/", ".hidden"} {
		_, readErr := bucket.Read(t.Context(), mine, key, 0, bucket.ToEnd)
		for _, err := range []error{readErr, mine.Put(t.Context(), key, strings.NewReader("x")), mine.Swap(t.Context(), key, nil, []byte("x")), mine.Delete(t.Context(), key)} {
			if err == nil || !strings.Contains(err.Error(), "not a valid key") {
				t.Errorf("the key %q gives error %v", key, err)
			}
		}
	}
	expectKeys(t, s, "", "other/x")
	expectContent(t, s, "other/x", "kept")
}

func cancelled(t *testing.T, s bucket.Store) {
	put(t, s, "a/x", "kept")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, readErr := bucket.Read(ctx, s, "a/x", 0, bucket.ToEnd)
	_, listErr := s.List(ctx, "")
	_, foldersErr := s.Folders(ctx, "")
	for i, err := range []error{readErr, listErr, foldersErr, s.Put(ctx, "a/x", strings.NewReader("new")), s.Swap(ctx, "a/x", []byte("kept"), []byte("new")), s.Delete(ctx, "a/x")} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("call %d returns %v", i, err)
		}
	}
	expectContent(t, s, "a/x", "kept")
}

// concurrentWriters checks that readers see one whole version, and that writers can create the same folder at once.
func concurrentWriters(t *testing.T, s bucket.Store) {
	const size = 100_000
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i := range 3 {
				version := bytes.Repeat(fmt.Appendf(nil, "%d%d", w, i), size/2)
				if err := s.Put(t.Context(), "new/folder/x", bytes.NewReader(version)); err != nil {
					t.Error(err)
				}
				got, err := bucket.Read(t.Context(), s, "new/folder/x", 0, bucket.ToEnd)
				if err != nil || len(got) != size || !bytes.Equal(got, bytes.Repeat(got[:2], size/2)) {
					t.Errorf("a reader got %d bytes that are not one version, error %v", len(got), err)
				}
			}
		})
	}
	writers.Wait()
	expectKeys(t, s, "", "new/folder/x")
}
