package fsm

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

// largestEvent returns an event of the maximum size that cannot be compressed much.
func largestEvent() string {
	const head, tail = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`, `"}`
	const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/"
	b := []byte(head)
	for x := uint64(1); len(b) < event.MaxEventBytes-len(tail); {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
		b = append(b, digits[x%64])
	}
	return string(append(b, tail...))
}

// TestLargestEvent: an event of the maximum size can be flushed, read, used in a projection with a checkpoint, backed
// up and restored.
func TestLargestEvent(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, t.TempDir())
	large := largestEvent()
	if len(large) != event.MaxEventBytes {
		t.Fatalf("%d bytes", len(large))
	}
	want := []string{started, `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, large, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`, finished}
	if r := m.do(t, batch(t, "r", want...))[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
	m.flushNow(t)
	m.close(t)
	m = open(t, m.cfg.Dir)
	same := func(m *machine) {
		t.Helper()
		got := m.raws(t, "r", 0)
		if len(got) != len(want) || got[2] != large {
			t.Fatalf("%d events are read", len(got))
		}
	}
	same(m)

	f := projection.New(projection.KindTranscript)
	for i, raw := range want {
		f.Apply(event.Record{Offset: event.Offset(i), Raw: []byte(raw)})
	}
	state, err := f.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	m.keepsCheckpoint(t, state)

	path := filepath.Join(t.TempDir(), "backup")
	backup, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()
	if err := m.Backup(t.Context(), backup); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if _, _, err := RestoreBackup(t.Context(), backup, Config{Dir: dir, Fatal: func(err error) { panic(err) }}); err != nil {
		t.Fatal(err)
	}
	m.close(t)
	m = open(t, dir)
	same(m)
	m.close(t)
}

// keepsCheckpoint writes a state as a checkpoint and reads it.
func (m *machine) keepsCheckpoint(t *testing.T, state []byte) {
	t.Helper()
	prefix := stored.CheckpointPrefix(stored.StreamID{}, projection.KindTranscript)
	if err := m.state.Store.WriteCheckpoint(prefix, 7, state); err != nil {
		t.Fatal(err)
	}
	if got, at, err := m.state.Store.ReadCheckpoint(prefix, 9); err != nil || at != 7 || !bytes.Equal(got, state) {
		t.Fatalf("a checkpoint of %d bytes: %d bytes at %d, %v", len(state), len(got), at, err)
	}
}

// TestLargeCheckpoint: every checkpoint that is written can be read. A checkpoint that would be too large to read is
// not written.
func TestLargeCheckpoint(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.keepsCheckpoint(t, []byte(strings.Repeat("text ", 14<<20)))
	prefix := stored.CheckpointPrefix(stored.StreamID{1}, projection.KindTranscript)
	if err := m.state.Store.WriteCheckpoint(prefix, 7, make([]byte, stored.MaxDecompressed+1)); err != nil {
		t.Fatal(err)
	}
	if got, _, err := m.state.Store.ReadCheckpoint(prefix, 9); got != nil || err != nil {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// TestSwitchReadsNothing: readers do not wait while a restore reads the new state, which can be large. The restore
// reads it before the switch.
func TestSwitchReadsNothing(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, batch(t, "r", started, finished))
	var export bytes.Buffer
	if _, err := m.Export(context.Background(), &export); err != nil {
		t.Fatal(err)
	}
	next, res, err := stored.ImportStore(m.Machine.cfg.location(), m.state.Store.Dir(), &export)
	if err != nil {
		t.Fatal(err)
	}
	if err := next.Remove([][]byte{stored.NameKey("r")}); err != nil { // whoever reads the names fails now
		t.Fatal(err)
	}
	if err := m.switchTo(next, &res); err != nil {
		t.Fatal(err)
	}
}
