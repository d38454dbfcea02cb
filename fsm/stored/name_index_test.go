package stored

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// TestNameIndex adds names in flushes, with limits so small that ranges are split and joined all the time. The index
// must agree with a set, stay within its limit, and report each key that Badger has lost as damage.
func TestNameIndex(t *testing.T) {
	t.Parallel()
	store, err := OpenStore(Placement{InMemory: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	rapid.Check(t, func(t *rapid.T) {
		txn := store.NewTransaction(true) // it is never committed, so each case begins with an empty store
		defer txn.Discard()
		limits := nameLimits{ranges: rapid.IntRange(3, 12).Draw(t, "ranges"), keys: rapid.IntRange(2, 6).Draw(t, "keys")}
		x, w := newNameIndex(limits), Writer{To: txn}
		var meta Meta
		var written [][]byte
		has := func(key []byte) bool {
			return slices.ContainsFunc(written, func(k []byte) bool { return slices.Equal(k, key) })
		}
		name := rapid.Custom(func(t *rapid.T) string { return fmt.Sprint(rapid.IntRange(0, 120).Draw(t, "name")) })
		for range rapid.IntRange(1, 6).Draw(t, "flushes") {
			o := NewOverlay()
			o.Meta = meta
			for _, id := range rapid.SliceOfNDistinct(name, 0, 20, rapid.ID).Draw(t, "names") {
				if !has(NameKey(event.RunID(id))) {
					o.AddRunName(event.RunID(id))
					o.AddThreadName(event.ThreadID(id))
					for n := range 1 + 2*badgerdb.StepsPerSeek*(len(id)%2) { // some threads are so long that their places are skipped
						w.Put(placeKey(Place{Thread: FingerprintOf(id), Ordinal: event.Ordinal(n)}), nil)
					}
				}
			}
			for _, key := range o.NewNames {
				w.Put(key, nil)
				x.Add(key)
			}
			meta, written = o.Meta, append(written, o.NewNames...)
			next, changed, err := x.Balanced(txn)
			if changed {
				x = next
			}
			if err == nil && rapid.Bool().Draw(t, "restart") {
				x, err = loadNameIndex(txn, &meta, limits)
			}
			if err = errors.Join(err, w.Err); err != nil {
				t.Fatal(err)
			}
			if most := limits.ranges + len(nameKinds); len(x.ranges) > most {
				t.Fatalf("%d ranges, at most %d are allowed", len(x.ranges), most)
			}
			for _, r := range x.ranges {
				if r.keys > x.limits.keys {
					t.Fatalf("a range has %d keys, at most %d are allowed", r.keys, x.limits.keys)
				}
			}
		}
		for _, id := range rapid.SliceOfN(name, 8, 8).Draw(t, "lookups") {
			for _, key := range [][]byte{NameKey(event.RunID(id)), ThreadHeadKey(FingerprintOf(id))} {
				checkLookup(t, txn, &x, key, has(key))
			}
		}
		if len(written) > 0 {
			checkLoss(t, txn, &x, &meta, rapid.SampledFrom(written).Draw(t, "lost"))
		}
	})
}

func checkLookup(t *rapid.T, txn *badger.Txn, x *NameIndex, key []byte, want bool) {
	if lacks, _ := x.Lacks(key); lacks && want {
		t.Fatalf("the filter does not have %q", key)
	}
	if _, found, err := x.proofOf(x.place(key)).lookUp(txn, key); err != nil || found != want {
		t.Fatalf("%q: found is %v, want %v; %v", key, found, want, err)
	}
}

func checkLoss(t *rapid.T, txn *badger.Txn, x *NameIndex, meta *Meta, key []byte) {
	if err := txn.Delete(key); err != nil {
		t.Fatal(err)
	}
	_, p := x.Lacks(key)
	if _, _, err := p.lookUp(txn, key); !errors.Is(err, badgerdb.ErrDamaged) {
		t.Fatalf("a lookup of the lost key %q says %v", key, err)
	}
	if _, err := loadNameIndex(txn, meta, x.limits); !errors.Is(err, badgerdb.ErrDamaged) {
		t.Fatalf("a start without the key %q says %v", key, err)
	}
}
