package badgerdb

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestPrefixesAgreeWithAnIterator(t *testing.T) {
	db, err := badger.Open(badger.DefaultOptions("").WithInMemory(true).WithLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	random := rand.New(rand.NewPCG(tier.SeedOffset+1, 2))
	change := func(times int) {
		for range times {
			key := []byte{'a' + byte(random.IntN(3)), byte(random.IntN(40)), byte(random.IntN(4))}[:2+min(1, random.IntN(4))]
			err := db.Update(func(txn *badger.Txn) error {
				if random.IntN(3) == 0 {
					return txn.Delete(key)
				}
				return txn.Set(key, nil)
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	change(1000)
	txn := db.NewTransaction(false)
	defer txn.Discard()
	change(200) // txn must not see these
	p := NewPrefixes(txn, 'b')
	defer p.Close()
	var at byte
	for range 2000 {
		at = (at + []byte{0, 1, 1, 2, 10, 41}[random.IntN(6)]) % 42
		prefix := []byte{'b', at, byte(random.IntN(4))}[:2+random.IntN(2)]
		limit := 1 + random.IntN(6)
		var got, want []string
		it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
		for it.Rewind(); it.Valid() && len(want) < limit; it.Next() {
			want = append(want, string(it.Item().Key()))
		}
		it.Close()
		p.EachKey(prefix, func(item *badger.Item) bool {
			got = append(got, string(item.Key()))
			return len(got) < limit
		})
		if !slices.Equal(got, want) {
			t.Fatalf("%q: got %q, want %q", prefix, got, want)
		}
	}
}
