//go:build e2e

package badgerdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/test/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func removeNothing() error { return nil }

// A value and its removal reach the last level together while a view is open. No later write has a key near them.
func TestEraseRewritesTheLastLevel(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := openIn(t, t.TempDir())
		defer db.Close()
		key := func(n int) []byte { return fmt.Appendf(nil, "k%06d", n) }
		const keys, small, large = 60_000, 30_000, 30_001
		batch := db.NewWriteBatch()
		for n := range keys { // enough for two levels with several tables
			check(t, batch.Set(key(n), Seal(key(n), noise(n, 400))))
		}
		check(t, batch.Flush())
		check(t, db.Put(key(large), noise(large, 10_000)))
		view := db.NewTransaction(false)
		check(t, db.Remove([][]byte{key(small), key(large)}))

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := db.Erase(ctx, removeNothing); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("with an open view: %v", err)
		}
		if value, err := Get(view, key(large)); err != nil || !bytes.Equal(value, noise(large, 10_000)) {
			t.Fatalf("the view has lost its value: %v", err)
		}
		view.Discard()

		check(t, db.Erase(t.Context(), removeNothing))
		if db.onDisk(t, noise(small, 400)) || db.onDisk(t, noise(large, 400)) {
			t.Error("a removed value is still in a file")
		}
		left, err := db.AppendKeys(nil, []byte("k"), keys)
		if err != nil || len(left) != keys-2 {
			t.Errorf("%d keys are left: %v", len(left), err)
		}
	})
}

// A process is killed after Badger has written a value, and before it has written the key.
func TestEraseFindsOrphans(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, killed := t.TempDir(), t.TempDir()
		db := openIn(t, dir)
		check(t, db.Put([]byte("kept"), noise(1, 10_000)))
		copyFiles := func(patterns ...string) {
			paths, err := db.files(patterns...)
			check(t, err)
			for _, path := range paths {
				f, err := os.Open(path)
				check(t, err)
				head := make([]byte, 64<<10) // the rest is zeros
				n, err := f.Read(head)
				check(t, errors.Join(err, f.Close(), os.WriteFile(filepath.Join(killed, filepath.Base(path)), head[:n], 0o600)))
			}
		}
		copyFiles("*.mem", "MANIFEST", "KEYREGISTRY")
		check(t, db.Put([]byte("orphan"), noise(2, 10_000)))
		copyFiles("*.vlog")
		check(t, db.Close())

		db = openIn(t, killed)
		defer db.Close()
		if !db.onDisk(t, noise(2, 100)) {
			t.Fatal("there is no orphan")
		}
		check(t, db.Erase(t.Context(), removeNothing))
		if db.onDisk(t, noise(2, 100)) {
			t.Error("the value without a key is still in a file")
		}
		check(t, db.View(func(txn *badger.Txn) error { _, err := Get(txn, []byte("kept")); return err }))
	})
}
