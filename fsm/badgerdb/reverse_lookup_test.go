package badgerdb

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"
)

// TestLastKey writes and deletes keys in many versions. LastKey must find what Badger's own reverse iterator finds, also
// in an older view.
func TestLastKey(t *testing.T) {
	t.Parallel()
	db, err := Open(Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	keys := rapid.SliceOfN(rapid.ByteRange('a', 'd'), 2, 2)
	change := func(t *rapid.T) {
		for _, key := range rapid.SliceOfN(keys, 0, 4).Draw(t, "changed") {
			var err error
			if rapid.Bool().Draw(t, "delete") {
				err = db.Remove([][]byte{key})
			} else {
				err = db.Put(key, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		change(t)
		txn := db.NewTransaction(false)
		defer txn.Discard()
		change(t)
		upTo, unwanted := keys.Draw(t, "upTo"), keys.Draw(t, "unwanted")
		wanted := func(key []byte) bool { return key[1] != unwanted[1] }
		it := txn.NewIterator(badger.IteratorOptions{Prefix: upTo[:1], Reverse: true})
		defer it.Close()
		var want []byte
		for it.Seek(upTo); it.Valid() && want == nil; it.Next() {
			if wanted(it.Item().Key()) {
				want = it.Item().KeyCopy(nil)
			}
		}
		if got := LastKey(txn, upTo[:1], upTo, wanted); !bytes.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
