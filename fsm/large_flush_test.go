package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// converse writes a thread of n runs, and one run in another thread.
func (m *machine) converse(t tb, n int) {
	t.Helper()
	var commands []command.Command
	for n := range n {
		id := event.RunID(fmt.Sprintf("run-%d", n))
		if commands = append(commands, batch(t, id, inThread(id), interruptedEnd(string(id)))); len(commands) == 1000 {
			m.do(t, commands...)
			commands = nil
		}
	}
	m.do(t, append(commands, batch(t, "other", started, finished))...)
	m.flushNow(t)
}

// TestVerifyAmidLargeFlush: the check of a stopped node's state first finishes a flush that was interrupted when the
// node was killed.
func TestVerifyAmidLargeFlush(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m := open(t, t.TempDir())
	m.converse(t, 20)
	m.do(t, command.DeleteThread{Thread: "t"})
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
	m.state.Mu.Lock()
	m.state.Cut()
	o := m.state.Frozen
	m.state.Mu.Unlock()
	const each = 400 // a value that transactions count whole
	for n := range uint32(3 * m.state.Store.MaxBatchSize() / each) {
		o.Pairs[string(binary.BigEndian.AppendUint32([]byte{stored.KeyFiller}, n))] = make([]byte, each)
	}
	err := m.state.Store.Write(o, func() {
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
	dir := m.state.Store.Dir()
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
