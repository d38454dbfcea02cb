package badgerdb

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

func openIn(t *testing.T, dir string) *DB {
	t.Helper()
	db, err := Open(Options{Dir: dir, Filler: []byte("z"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// noise returns a value that cannot be compressed.
func noise(seed, n int) []byte {
	b, x := make([]byte, n), uint32(seed+1)
	for i := range b {
		x ^= x << 13
		x ^= x >> 17
		x ^= x << 5
		b[i] = byte(x)
	}
	return b
}

// TestValuesAreWrittenOnce: the tables are merged again and again, so they contain almost nothing of large values.
func TestValuesAreWrittenOnce(t *testing.T) {
	t.Parallel()
	db := openIn(t, t.TempDir())
	const values, size = 4000, 4 << 10
	for n := 0; n < values; {
		err := db.Update(func(txn *badger.Txn) error {
			for range 500 {
				key := fmt.Appendf(nil, "k%06d", n)
				if err := txn.Set(key, Seal(key, noise(n, size))); err != nil {
					return err
				}
				n++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil { // makes tables of the memtables
		t.Fatal(err)
	}
	db = openIn(t, db.dir)
	defer db.Close()
	tables := db.Bytes() - db.ValueLogBytes()
	if tables == 0 || tables > values*size/50 {
		t.Errorf("of %d bytes, %d are in tables", values*size, tables)
	}
	n := 0
	err := db.View(func(txn *badger.Txn) error {
		return Scan(txn, []byte("k"), func(key, value []byte) error {
			if !bytes.Equal(value, noise(n, size)) {
				return fmt.Errorf("%s has another value", key)
			}
			n++
			return nil
		})
	})
	if err != nil || n != values {
		t.Errorf("%d values, %v", n, err)
	}
}

// TestBoundedMemory: Badger's maximum memory leaves most of a node's 512 MiB for the rest.
func TestBoundedMemory(t *testing.T) {
	t.Parallel()
	db := openIn(t, t.TempDir())
	defer db.Close()
	o := db.Opts()
	if o.NumLevelZeroTablesStall > 3 {
		t.Errorf("%d tables on level 0: from four on they are merged with each other, which takes 256 MiB at once", o.NumLevelZeroTablesStall)
	}
	const most = 8 + 5 // tables that a compaction builds at once
	memtables := int64(o.NumMemtables+2) * o.MemTableSize * 13 / 10
	if sum := memtables + most*2*o.BaseTableSize*int64(o.TableSizeMultiplier) + o.BlockCacheSize + o.IndexCacheSize; sum > 220<<20 {
		t.Errorf("Badger may take %d MiB", sum>>20)
	}
}

// TestUnsyncedValues: if the value log cannot be synced, the next write and all later ones fail.
func TestUnsyncedValues(t *testing.T) {
	t.Parallel()
	db := openIn(t, t.TempDir())
	defer db.Close()
	if err := db.Put([]byte("k"), nil); err != nil {
		t.Fatal(err)
	}
	db.Opts().Logger.Errorf(unsyncedValues+": %v\n", syscall.EIO)
	for range 2 {
		if err := db.Put([]byte("k"), nil); err == nil || !strings.Contains(err.Error(), syscall.EIO.Error()) {
			t.Errorf("a write after a failed sync: %v", err)
		}
	}
	open := runtime.FuncForPC(reflect.ValueOf(badger.Open).Pointer())
	file, _ := open.FileLine(open.Entry())
	source, err := os.ReadFile(filepath.Join(filepath.Dir(file), "value.go"))
	if err != nil {
		t.Skip("Badger's source is not here: ", err)
	}
	if !bytes.Contains(source, []byte(`Errorf("`+unsyncedValues)) {
		t.Errorf("Badger does not say %q any more", unsyncedValues)
	}
}

// onDisk reports whether any of the directory's files contains these bytes.
func (db *DB) onDisk(t *testing.T, some []byte) bool {
	t.Helper()
	files, err := os.ReadDir(db.dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(db.dir, f.Name()))
		if err == nil && bytes.Contains(b, some) {
			return true
		}
	}
	return false
}
