package badgerdb

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestCursorAgreesWithLookUp(t *testing.T) {
	db, err := badger.Open(badger.DefaultOptions("").WithInMemory(true).WithLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	random := rand.New(rand.NewPCG(tier.SeedOffset+1, 2))
	for range 1000 {
		key := []byte{'a' + byte(random.IntN(3)), byte(random.IntN(250))}
		err := db.Update(func(txn *badger.Txn) error {
			if random.IntN(4) == 0 {
				return txn.Delete(key)
			}
			return txn.Set(key, Seal(key, []byte{byte(random.Int())}))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	txn := db.NewTransaction(false)
	defer txn.Discard()
	c := NewCursor(txn, 'b')
	defer c.Close()
	key := []byte{'b', 0}
	for range 2000 {
		key[1] += []byte{0, 1, 1, 2, 5, 60, 255}[random.IntN(7)]
		want, wantFound, _ := LookUp(txn, key)
		if got, found, err := c.LookUp(key); err != nil || found != wantFound || !bytes.Equal(got, want) {
			t.Fatalf("%v: got %v, %v, %v, want %v, %v", key, got, found, err, want, wantFound)
		}
	}
}
