package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// TestDeleteLargeThread: one request deletes a thread that is too large for one Badger transaction, and the node
// continues to work.
func TestDeleteLargeThread(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	m.converse(t, 15_000)
	if r := m.do(t, event.DeleteThread{Thread: "t"})[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
	m.flushNow(t)
	for range 2 {
		runs, _, err := m.Runs(t.Context(), event.RunQuery{Limit: 10})
		if err != nil || len(runs) != 1 || runs[0].RunID != "other" {
			t.Fatalf("left are %+v, %v", runs, err)
		}
		if err := m.Scrub(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.close(t)
		m = open(t, m.cfg.Dir)
	}
	m.close(t)
}

// converse writes a thread of n runs, and one run in another thread.
func (m *machine) converse(t tb, n int) {
	t.Helper()
	var commands []event.Command
	for n := range n {
		id := event.RunID(fmt.Sprintf("run-%d", n))
		if commands = append(commands, batch(t, id, inThread(id), asks(string(id)))); len(commands) == 1000 {
			m.do(t, commands...)
			commands = nil
		}
	}
	m.do(t, append(commands, batch(t, "other", started, finished))...)
	m.flushNow(t)
}

// TestLargeFlushInterrupted interrupts a large flush after each of its steps. After the next start, all its changes are
// there.
func TestLargeFlushInterrupted(t *testing.T) {
	t.Parallel()
	sums := map[uint64]bool{}
	for step, whole := 1, false; !whole; step++ {
		m := open(t, t.TempDir())
		m.converse(t, 20)
		m.do(t, event.DeleteThread{Thread: "t"})
		whole = m.killedFlush(step)
		if whole && step < 5 {
			t.Fatalf("%d steps: the flush was not large", step)
		}
		half := filepath.Join(m.store.Dir(), stored.LargeFlushFile+".tmp") // of a later one, killed before it was noted
		m.crash(t)
		if err := os.WriteFile(half, []byte("half a note"), 0o600); err != nil {
			t.Fatal(err)
		}

		m = open(t, m.cfg.Dir)
		if runs, _, err := m.Runs(t.Context(), event.RunQuery{Limit: 10}); err != nil || len(runs) != 1 {
			t.Errorf("killed at step %d: left are %+v, %v", step, runs, err)
		}
		if err := m.Scrub(t.Context()); err != nil {
			t.Errorf("killed at step %d: %v", step, err)
		}
		if left, err := filepath.Glob(filepath.Join(m.store.Dir(), stored.LargeFlushFile+"*")); err != nil || len(left) > 0 {
			t.Errorf("killed at step %d: a note is still there: %v, %v", step, left, err)
		}
		digest, err := m.Digest(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		sums[digest] = true
		m.close(t)
	}
	if len(sums) != 1 {
		t.Errorf("%d different states", len(sums))
	}
}

// TestVerifyAmidLargeFlush: the check of a stopped node's state first finishes a flush that was interrupted when the
// node was killed.
func TestVerifyAmidLargeFlush(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	m.converse(t, 20)
	m.do(t, event.DeleteThread{Thread: "t"})
	index, hash := m.StateHash()
	m.killedFlush(3)
	m.crash(t)
	if r, err := stored.VerifyState(t.Context(), m.cfg.Dir); err != nil || r.Runs != 1 || r.Index != index || r.StateHash != fmt.Sprintf("%016x", hash) {
		t.Errorf("%+v, %v; it was at %d with %x", r, err, index, hash)
	}
}

// killedFlush writes the applied changes up to a step. Additional keys without meaning make the flush large. It reports
// whether the flush was complete.
func (m *machine) killedFlush(step int) (whole bool) {
	defer func() { _ = recover() }()
	m.mu.Lock()
	m.cut()
	o := m.frozen
	m.mu.Unlock()
	const each = 400 // a value that transactions count whole
	for n := range uint32(3 * m.store.MaxBatchSize() / each) {
		o.Pairs[string(binary.BigEndian.AppendUint32([]byte{stored.KeyFiller}, n))] = make([]byte, each)
	}
	err := m.store.Write(o, func() {
		if step--; step == 0 {
			panic("killed")
		}
	})
	if err != nil {
		panic(err)
	}
	return true
}

// TestLargeFlushDamaged: if the flush's note cannot be read, this is damage, because the database may contain half of
// the flush.
func TestLargeFlushDamaged(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	m.do(t, batch(t, "a", started, finished))
	m.flushNow(t)
	dir := m.store.Dir()
	m.close(t)
	l := stored.LargeFlush{Index: 99, Pairs: []stored.Pair{{Key: []byte("k"), Value: []byte("v")}, {Key: []byte("d"), Deleted: true}}}
	b := l.Encode()
	back, err := stored.DecodeLargeFlush(b)
	if err != nil || back.Index != 99 || len(back.Pairs) != 2 || string(back.Pairs[0].Value) != "v" || !back.Pairs[1].Deleted {
		t.Fatalf("%+v, %v", back, err)
	}
	b[7] ^= 1
	if err := os.WriteFile(filepath.Join(dir, stored.LargeFlushFile), b, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(m.cfg); !errors.Is(err, stored.ErrDamaged) {
		t.Fatal(err)
	}
}
