package badgerdb

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// TestPace: tables wait for each other, but not if writers would have to wait, and not while the database closes.
func TestPace(t *testing.T) {
	t.Parallel()
	const keys = 10_000
	synctest.Test(t, func(t *testing.T) {
		var urgent atomic.Bool
		closing := make(chan struct{})
		p := &throttle{urgent: urgent.Load, closing: closing}
		began := time.Now()
		passed := make(chan time.Duration, 3)
		for range cap(passed) {
			go func() {
				p.wait(keys)
				passed <- time.Since(began)
			}()
		}
		for n := 1; n <= cap(passed); n++ {
			if got, want := <-passed, time.Duration(n*keys)*timePerKey; got != want {
				t.Errorf("table %d after %v, want %v", n, got, want)
			}
		}
		urgent.Store(true)
		began = time.Now()
		p.wait(keys)
		urgent.Store(false)
		close(closing)
		p.wait(keys)
		if took := time.Since(began); took != 0 {
			t.Errorf("waited %v without a reason", took)
		}
	})
}

// mergeLog records how many keys Badger wrote to merged tables, as [throttle] learns it.
type mergeLog struct {
	badgerLog
	keys atomic.Uint64
}

func (l *mergeLog) Debugf(f string, a ...any) {
	if n, ok := keysOfTable(f, a); ok {
		l.keys.Add(n)
	}
}

// TestMergesAreLogged: Badger calls its logger after each table that a merge has filled.
func TestMergesAreLogged(t *testing.T) {
	t.Parallel()
	log := &mergeLog{log: slog.New(slog.DiscardHandler)}
	const keys = 100
	dir := t.TempDir()
	for range 2 {
		db, err := badger.Open(settings(Options{Dir: dir}, log, leastMemTable))
		if err != nil {
			t.Fatal(err)
		}
		err = db.Update(func(txn *badger.Txn) error {
			for n := range keys {
				if err := txn.Set(fmt.Appendf(nil, "k%d", n), nil); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil { // writes a table to level 0
			t.Fatal(err)
		}
	}
	db, err := badger.Open(settings(Options{Dir: dir}, log, leastMemTable))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Flatten(1); err != nil {
		t.Fatal(err)
	}
	if n := log.keys.Load(); n < keys {
		t.Errorf("Badger reported %d keys in merged tables, at least %d were merged", n, keys)
	}
}
