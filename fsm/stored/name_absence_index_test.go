package stored

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

type failer interface{ Fatalf(string, ...any) }

// indexedNames is an index, and the keys that it describes. The transaction is never committed.
type indexedNames struct {
	NameIndex
	txn  *badger.Txn
	meta Meta
	ids  map[string]bool
}

func openForNames(t *testing.T) *Store {
	store, err := OpenStore(Location{InMemory: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

func newIndexedNames(store *Store, dir string, limits nameLimits) *indexedNames {
	return &indexedNames{NameIndex: newNameIndex(dir, limits), txn: store.NewTransaction(true), ids: map[string]bool{}}
}

func (x *indexedNames) close() {
	x.txn.Discard()
	x.pages.close()
}

func keysOfID(id string) [][]byte {
	return [][]byte{NameKey(event.RunID(id)), ThreadHeadKey(FingerprintOf(id))}
}

// toggle is a flush that adds a run and a thread for each id, or removes them if they exist.
func (x *indexedNames) toggle(t failer, ids ...string) {
	o, w := NewOverlay(), Writer{To: x.txn}
	o.Meta = x.meta
	for _, id := range ids {
		by, write := +1, func(key []byte) { w.Put(key, nil) }
		if x.ids[id] = !x.ids[id]; !x.ids[id] {
			by, write = -1, w.del
			delete(x.ids, id)
		}
		o.countRunName(event.RunID(id), by)
		o.countThreadName(FingerprintOf(id), by)
		for _, key := range keysOfID(id) {
			write(key)
		}
		for n := range 1 + 2*badgerdb.StepsPerSeek*strings.Count(id, "-7") { // some threads are so long that their positions are skipped
			write(positionKey(Position{Thread: FingerprintOf(id), Ordinal: event.Ordinal(n)}))
		}
	}
	next, err := x.After(o, x.txn)
	if err = errors.Join(err, w.Err); err != nil {
		t.Fatalf("%v", err)
	}
	x.NameIndex, x.meta = next, o.Meta
}

func (x *indexedNames) restart(limits nameLimits) (err error) {
	x.pages.close()
	x.NameIndex, err = newNameIndex(x.pages.dir, limits).loaded(x.txn, &x.meta)
	return err
}

func (x *indexedNames) check(t failer, id string) {
	for _, key := range keysOfID(id) {
		if x.Lacks(key) && x.ids[id] {
			t.Fatalf("the filter does not have %q", key)
		}
		if _, found, err := x.lookUp(x.txn, key); err != nil || found != x.ids[id] {
			t.Fatalf("%q: found is %v; %v", key, found, err)
		}
		if r, _, _ := x.rangeOf(key, true); r.added > x.maxRangeKeys {
			t.Fatalf("a range has %d keys, at most %d are allowed", r.added, x.maxRangeKeys)
		}
	}
}

// TestNameIndex adds and removes names, with limits so small that ranges and pages are split all the time. The index
// must agree with a set, stay within its limits, and report each key that Badger has lost as damage.
func TestNameIndex(t *testing.T) {
	t.Parallel()
	store, dir := openForNames(t), t.TempDir()
	nameOf := func(n int) string { return fmt.Sprint(strings.Repeat("-", 500), n) } // so that the tree gets high
	rapid.Check(t, func(t *rapid.T) {
		limits := nameLimits{ranges: rapid.Uint32Range(0, 100).Draw(t, "ranges"), keys: rapid.Uint32Range(2, 6).Draw(t, "keys")}
		x := newIndexedNames(store, dir, limits)
		defer x.close()
		for range rapid.IntRange(1, 6).Draw(t, "flushes") {
			ids := rapid.SliceOfN(rapid.Map(rapid.IntRange(0, 120), nameOf), 0, 20).Draw(t, "names")
			for n := range rapid.IntRange(0, 60).Draw(t, "neighbours") {
				ids = append(ids, nameOf(n))
			}
			x.toggle(t, ids...)
			if rapid.Bool().Draw(t, "restart") {
				if err := x.restart(limits); err != nil {
					t.Fatal(err)
				}
			}
			if len(x.pages.memory) > int(limits.ranges)/7 {
				t.Fatalf("%d pages are in memory", len(x.pages.memory))
			}
		}
		for n := range 121 {
			x.check(t, nameOf(n))
		}
		if len(x.ids) == 0 {
			return
		}
		lost := rapid.SampledFrom(keysOfID(rapid.SampledFrom(slices.Sorted(maps.Keys(x.ids))).Draw(t, "id"))).Draw(t, "lost")
		if err := x.txn.Delete(lost); err != nil {
			t.Fatal(err)
		}
		if _, _, err := x.lookUp(x.txn, lost); !errors.Is(err, ErrDamaged) {
			t.Fatalf("a lookup of the lost key %q says %v", lost, err)
		}
		if err := x.restart(limits); !errors.Is(err, ErrDamaged) {
			t.Fatalf("a start without the key %q says %v", lost, err)
		}
	})
}

func numberedIDs(from, to int) (ids []string) {
	for n := from; n < to; n++ {
		ids = append(ids, fmt.Sprintf("%06d", n))
	}
	return ids
}

// Neither a flipped bit nor a lost write in the file of the index can hide a name.
func TestNameIndexWithDamagedFile(t *testing.T) {
	t.Parallel()
	x := newIndexedNames(openForNames(t), t.TempDir(), nameLimits{keys: 4})
	defer x.close()
	x.toggle(t, numberedIDs(0, 20)...)
	x.toggle(t, numberedIDs(20, 40)...)
	content := func() []byte {
		b := make([]byte, x.pages.used*namePageBytes)
		n, _ := x.pages.file.ReadAt(b, 0)
		return b[:n]
	}
	versions := [][]byte{content()}
	x.toggle(t, numberedIDs(40, 60)...)
	for at := 0; at < len(versions[0]); at += 997 {
		flipped := content()
		flipped[at] ^= 1
		versions = append(versions, flipped)
	}
	noticed := 0
	for _, version := range versions {
		if _, err := x.pages.file.WriteAt(version, 0); err != nil {
			t.Fatal(err)
		}
		for id := range x.ids {
			if _, found, err := x.lookUp(x.txn, NameKey(event.RunID(id))); errors.Is(err, ErrDamaged) {
				noticed++
			} else if !found {
				t.Fatalf("%s is not found: %v", id, err)
			}
		}
	}
	if noticed == 0 {
		t.Fatal("no damage was noticed")
	}
}

// Ids that come and go in order, as those of a schedule do, leave no empty ranges and pages behind.
func TestNameIndexReusesItsPages(t *testing.T) {
	t.Parallel()
	x := newIndexedNames(openForNames(t), t.TempDir(), nameLimits{keys: 8})
	defer x.close()
	var early uint32
	for round := range 20 {
		x.toggle(t, numberedIDs(max(0, round-1)*50, (round+1)*50)...)
		if round == 3 {
			early = x.pages.used
		}
	}
	if x.pages.used > early*3/2 {
		t.Fatalf("the index has grown from %d to %d pages", early, x.pages.used)
	}
}
