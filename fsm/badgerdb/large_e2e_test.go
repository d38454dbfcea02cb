//go:build e2e

package badgerdb

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/test/tier"
)

// TestLargerMemTables: a directory can be opened if an earlier version left a larger memtable.
func TestLargerMemTables(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	dir, log := t.TempDir(), &badgerLog{log: slog.New(slog.DiscardHandler)}
	old, err := badger.Open(settings(Options{Dir: dir}, log, largestMemTable).WithValueThreshold(1 << 20))
	if err != nil {
		t.Fatal(err)
	}
	const values, size = 110, 500 << 10
	value := noise(1, size)
	for n := range values {
		key := fmt.Appendf(nil, "k%d", n)
		if err := old.Update(func(txn *badger.Txn) error { return txn.Set(key, Seal(key, bytes.Clone(value))) }); err != nil {
			t.Fatal(err)
		}
	}
	killed := t.TempDir() // what a kill leaves of it now
	if err := os.CopyFS(killed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	db := openIn(t, killed)
	defer db.Close()
	err = db.View(func(txn *badger.Txn) error {
		for n := range values {
			if got, err := Get(txn, fmt.Appendf(nil, "k%d", n)); err != nil || !bytes.Equal(got, value) {
				return fmt.Errorf("value %d: %w", n, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestCompactErases: removed data is in no file any more. Kept data moves to other files in the meantime. A reader that
// looked it up before can still read it.
func TestCompactErases(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	db := openIn(t, t.TempDir())
	defer db.Close()
	kept, gone, small := []byte("kept"), []byte("gone"), []byte("small")
	for seed, key := range [][]byte{small, kept, gone} {
		if err := db.Put(key, noise(seed, []int{100, 100 << 10, 100 << 10}[seed])); err != nil {
			t.Fatal(err)
		}
	}
	if !db.onDisk(t, noise(0, 100)) || !db.onDisk(t, noise(2, 100)) {
		t.Fatal("what was written is in no file")
	}
	if err := db.Remove([][]byte{gone, small}); err != nil {
		t.Fatal(err)
	}
	txn := db.NewTransaction(false)
	item, err := txn.Get(kept)
	txn.Discard() // what an open transaction may see is not removed
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	if sealed, err := item.ValueCopy(nil); err != nil || len(sealed) > 0 {
		t.Fatalf("the value was not moved: %d bytes, %v", len(sealed), err)
	}
	txn = db.NewTransaction(false)
	defer txn.Discard()
	sealed, err := Sealed(txn, item)
	if err != nil {
		t.Fatal(err)
	}
	if value, err := Unseal(kept, sealed); err != nil || !bytes.Equal(value, noise(1, 100<<10)) {
		t.Errorf("%d bytes, %v", len(value), err)
	}
	if db.onDisk(t, noise(0, 100)) || db.onDisk(t, noise(2, 100)) {
		t.Error("what was removed is still in a file")
	}
}
