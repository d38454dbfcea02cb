package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestDamageIsNotAResult removes or changes one stored value of each kind, and reads the run in every way. No result
// can have missing data, and the owner must be notified.
func TestDamageIsNotAResult(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	flip := func(txn *badger.Txn, key []byte) error {
		item, err := txn.Get(key)
		if err != nil {
			return err
		}
		value, err := item.ValueCopy(nil)
		if err != nil {
			return err
		}
		value[len(value)/2] ^= 4
		return txn.Set(key, value)
	}
	remove := func(txn *badger.Txn, key []byte) error { return txn.Delete(key) }
	for _, which := range []string{
		"n first", "h first", "e first" /* of the changes */, "e last" /* of the run */, "u first", "p first", "o first", "a first",
		"T first" /* the thread */, "T last" /* a run's place */, "i first", "N first", "H first",
	} {
		kind := which[0]
		for how, harm := range map[string]func(*badger.Txn, []byte) error{"removed": remove, "flipped": flip} {
			if kind == stored.KeyUsed && how == "flipped" {
				continue // only the key counts
			}
			t.Run(which+" "+how, func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				m := open(t, dir)
				create := command.CreateRun{Run: "r", Thread: "t", Started: new(ev(t, started)), Metadata: []byte(`{"a":1}`)}
				a := batch(t, "r", `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, custom(1))
				a.Producer = &event.Producer{ID: "p"}
				m.do(t, batch(t, "asks", `{"type":"RUN_STARTED","threadId":"t"}`, interruptedEnd("i")))
				m.do(t, create, a, &command.CreateStream{Name: "s", ContentType: "text/plain", Messages: [][]byte{[]byte("one")}})
				m.flushNow(t)
				keys, err := m.state.Store.AppendKeys(nil, []byte{kind}, 100)
				if err != nil || len(keys) == 0 {
					t.Fatal(keys, err)
				}
				key := keys[0]
				if strings.HasSuffix(which, "last") {
					key = keys[len(keys)-1]
				}
				if err := m.state.Store.Update(func(txn *badger.Txn) error { return harm(txn, key) }); err != nil {
					t.Fatal(err)
				}
				m.close(t)
				fatal := make(chan error, 1)
				again, err := Open(Config{Dir: dir, FlushInterval: time.Hour, FlushTimeout: await.Limit, Fatal: func(err error) { fatal <- err }})
				if errors.Is(err, stored.ErrDamaged) {
					return // noticed at open
				}
				if err != nil {
					t.Fatal(err)
				}
				defer again.Close()
				if _, err := again.state.Store.Prove(func(int) error { return nil }); !errors.Is(err, stored.ErrDamaged) {
					t.Errorf("a scrub says %v", err)
				}
				if err := useAll(again, t); !errors.Is(err, stored.ErrDamaged) {
					t.Fatalf("got %v", err)
				}
				select {
				case err := <-fatal:
					if !errors.Is(err, stored.ErrDamaged) {
						t.Fatal(err)
					}
				case <-t.Context().Done():
					t.Fatal("the owner was not told")
				}
			})
		}
	}
}

// useAll reads a run in every way, then appends to it, and returns the first error. A panic of Apply counts as an
// error.
func useAll(m *Machine, t *testing.T) (err error) {
	if _, err := m.Run(t.Context(), "r"); err != nil {
		return err
	}
	if _, err := m.Records(t.Context(), "r", 0, 100, 1<<20); err != nil {
		return err
	}
	if _, err := m.Messages(t.Context(), "s", 0, 100, 1<<20); err != nil {
		return err
	}
	if _, err := m.Run(t.Context(), "asks"); err != nil {
		return err
	}
	if _, err := m.Thread(t.Context(), "t", reads.ThreadQuery{}); err != nil {
		return err
	}
	if _, err := m.Changes(t.Context(), 0, 100); err != nil {
		return err
	}
	defer func() {
		if p := recover(); p != nil {
			m.state.Mu.Unlock() // the process would be gone
			err = m.state.StopIfDamaged(fmt.Errorf("%w: %v", stored.ErrDamaged, p))
		}
	}()
	a := batch(t, "r", `{"type":"TEXT_MESSAGE_START","messageId":"n"}`)
	a.Producer = &event.Producer{ID: "p", Seq: 1}
	m.Apply(entryAt(m.Applied()+1, a))
	return nil
}

// TestHungFlushStopsTheMachine: if a flush does not end in time, this is reported, and Apply accepts no more entries.
func TestHungFlushStopsTheMachine(t *testing.T) {
	t.Parallel()
	fatal := make(chan error, 1)
	hangs := make(chan struct{})
	m, err := Open(Config{
		Dir: t.TempDir(), FlushInterval: time.Hour, FlushTimeout: time.Millisecond,
		Fatal:       func(err error) { fatal <- err },
		beforeWrite: func() { <-hangs },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	defer close(hangs)
	m.Apply(entryAt(1, batch(t, "r", started)))
	go m.Flush(context.Background()) // ends with the machine
	if err := <-fatal; err == nil {
		t.Fatal("no reason")
	}
	defer func() {
		if recover() == nil {
			t.Fatal("applied an entry after the stop")
		}
		m.state.Mu.Unlock()
	}()
	m.Apply(entryAt(2, batch(t, "r", custom(1))))
}

// TestFailureIsToldWhoeverWaits: a reader can hold the state's lock while it waits for the hanging disk. The owner must
// still be notified.
func TestFailureIsToldWhoeverWaits(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fatal := make(chan error, 1)
	m, err := Open(Config{InMemory: true, FlushInterval: time.Hour, Fatal: func(err error) { fatal <- err }})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	m.state.Mu.RLock()
	defer m.state.Mu.RUnlock()
	m.state.Fatal(errors.New("the disk hangs"))
	_ = await.Receive(t, "the owner is told", fatal)
}

// TestFailedSwitchStopsTheMachine: if a restore cannot switch to the new state, the machine writes nothing more to
// disk. So it must stop.
func TestFailedSwitchStopsTheMachine(t *testing.T) {
	t.Parallel()
	fatal := make(chan error, 1)
	cfg := Config{Dir: t.TempDir(), FlushInterval: time.Hour, FlushTimeout: await.Limit, Fatal: func(err error) { fatal <- err }}
	m, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	m.Apply(entryAt(1, batch(t, "r", started)))
	var export bytes.Buffer
	if _, err := m.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(cfg.Dir, stored.CurrentFile+".tmp"), 0o755); err != nil { // in the way
		t.Fatal(err)
	}
	if err := m.Restore(io.NopCloser(&export)); err == nil {
		t.Fatal("restored")
	}
	_ = await.Receive(t, "the owner is told", fatal)
}

func TestBrokenEntryPanics(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	l := entryAt(1, batch(t, "r", started))
	l.Data[len(l.Data)-1] ^= 1
	defer func() {
		if p := fmt.Sprint(recover()); p == "<nil>" || m.Applied() != 0 {
			t.Fatalf("panic %s, applied %d", p, m.Applied())
		}
	}()
	m.Apply(l)
}
