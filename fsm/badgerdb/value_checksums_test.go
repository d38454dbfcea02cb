package badgerdb

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// A value is valid only under its own key and with all its bytes.
func TestUnseal(t *testing.T) {
	t.Parallel()
	sealed := Seal([]byte("key"), []byte("value"))
	if v, err := Unseal([]byte("key"), sealed); err != nil || string(v) != "value" {
		t.Fatalf("got %q, %v", v, err)
	}
	if _, err := Unseal([]byte("kez"), sealed); !errors.Is(err, ErrDamaged) {
		t.Errorf("under another key: %v", err)
	}
	for i := range sealed {
		harmed := bytes.Clone(sealed)
		harmed[i] ^= 4
		if _, err := Unseal([]byte("key"), harmed); !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d: %v", i, err)
		}
		if _, err := Unseal([]byte("key"), sealed[:i]); !errors.Is(err, ErrDamaged) {
			t.Errorf("cut to %d bytes: %v", i, err)
		}
	}
}

// If a key that must exist is missing, this is damage. If a key can be missing, it is not.
func TestMissing(t *testing.T) {
	t.Parallel()
	db, err := Open(Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Put([]byte("there"), []byte("v")); err != nil {
		t.Fatal(err)
	}
	err = db.View(func(txn *badger.Txn) error {
		if v, err := Get(txn, []byte("there")); err != nil || string(v) != "v" {
			t.Errorf("got %q, %v", v, err)
		}
		if _, err := Get(txn, []byte("gone")); !errors.Is(err, ErrDamaged) {
			t.Errorf("missing: %v", err)
		}
		if _, found, err := LookUp(txn, []byte("gone")); found || err != nil {
			t.Errorf("looked up: %v, %v", found, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
