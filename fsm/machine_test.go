package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// These are the parts of testing.TB and *rapid.T that the tests need.
type tb interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

// machine is a Machine in a directory, with the log that it was given.
type machine struct {
	*Machine
	cfg Config
}

// open opens a machine whose flusher works only when the test tells it to. So the test decides where the cuts are.
// Without a directory, the machine is in memory. A slow disk does not stop it.
func open(t tb, dir string) *machine {
	t.Helper()
	cfg := testConfig(dir)
	m, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &machine{m, cfg}
}

// openCurrent opens a machine in memory, at the level of a new cluster.
func openCurrent(t tb) *machine {
	t.Helper()
	m := open(t, "")
	m.do(t, command.RaiseLevel{Level: event.LevelCurrent})
	return m
}

func testConfig(dir string) Config {
	return Config{Dir: dir, InMemory: dir == "", FlushInterval: time.Hour, CheckpointBytes: 2000, TailCacheBytes: 4 << 10,
		ScanTime: time.Hour, FlushTimeout: time.Hour, Fatal: func(err error) { panic(err) }}
}

func (m *machine) close(t tb) {
	t.Helper()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

// crash ends the machine without a last flush, like a killed process.
func (m *machine) crash(t tb) {
	t.Helper()
	m.state.Mu.Lock()
	m.state.StopLocked(errors.New("crashed"))
	m.state.Mu.Unlock()
	m.close(t)
}

// flushNow also waits for the flusher's work after the flush, so that the test can use the machine's fields.
func (m *machine) flushNow(t tb) {
	t.Helper()
	if err := m.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	m.settle()
}

func entryAt(index uint64, commands ...command.Command) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand,
		Data: command.AppendEntry(nil, command.Entry{Time: event.Time(1000 + index), Commands: commands})}
}

// do applies commands as the next entry.
func (m *machine) do(t tb, commands ...command.Command) []command.Result {
	t.Helper()
	return m.Apply(entryAt(m.Applied()+1, commands...)).([]command.Result)
}

func ev(t tb, raw string) event.Event {
	t.Helper()
	e, err := event.ParseEvent([]byte(raw))
	if err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return e
}

func batch(t tb, run event.RunID, raws ...string) *command.Append {
	t.Helper()
	a := &command.Append{Run: run}
	for _, r := range raws {
		a.Events = append(a.Events, ev(t, r))
	}
	return a
}

const started = `{"type":"RUN_STARTED"}`

func custom(i int) string { return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, i) }

func (m *machine) raws(t tb, id event.RunID, from event.Offset) (all []string) {
	t.Helper()
	for {
		page, err := m.Records(context.Background(), id, from, 7, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if len(page.Records) == 0 {
			return all
		}
		for _, r := range page.Records {
			if r.Offset != from {
				t.Fatalf("record %d where %d was due", r.Offset, from)
			}
			from++
			all = append(all, string(r.Raw))
		}
	}
}

// TestReadsWhereverRecordsAre appends, flushes, merges and restarts, and reads from every offset each time. The records
// are then in the active or the frozen overlay, in the cache, in segments or in merged segments.
func TestReadsWhereverRecordsAre(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	want := []string{started}
	m.do(t, batch(t, "r", started))
	check := func(where string) {
		t.Helper()
		for from := 0; from <= len(want); from += 1 + from/7 {
			if got := m.raws(t, "r", event.Offset(from)); fmt.Sprint(got) != fmt.Sprint(want[from:]) {
				t.Fatalf("%s: from %d: %d records, want %d", where, from, len(got), len(want)-from)
			}
		}
	}
	for round := range 30 {
		for i := range 20 {
			e := custom(round*20 + i)
			want = append(want, e)
			m.do(t, batch(t, "r", e), batch(t, event.RunID(fmt.Sprintf("other-%d", i)), started))
		}
		check("active")
		if round%2 == 0 {
			m.flushNow(t)
			check("flushed")
		}
	}
	end := `{"type":"RUN_FINISHED"}`
	want = append(want, end)
	m.do(t, batch(t, "r", end))
	check("ended")
	m.flushNow(t)
	m.close(t)
	m = open(t, dir)
	check("reopened")
	c := newMaintenance(&m.flusher)
	for {
		did, err := c.MergeEnded()
		if err != nil {
			t.Fatal(err)
		}
		check("merging")
		if !did {
			break
		}
	}
	m.close(t)
	m = open(t, dir)
	check("merged")
	m.close(t)
}

func TestBeyondTheTail(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, batch(t, "r", started))
	_, err := m.Records(t.Context(), "r", 2, 1, 1)
	var out *event.OffsetOutOfRange
	if !errors.As(err, &out) || out.Tail != 1 || out.Offset != 2 {
		t.Fatalf("got %v", err)
	}
	if _, err := m.Records(t.Context(), "nobody", 0, 1, 1); !errors.Is(err, event.ErrRunNotFound) {
		t.Fatalf("got %v", err)
	}
}

type sums struct{ index, hash, digest uint64 }

func (m *machine) sums(t tb) sums {
	t.Helper()
	d, err := m.Digest(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	index, hash := m.StateHash()
	return sums{index, hash, d}
}

// TestDamagedExport: if any byte of an export is changed or missing, a restore fails and the old state stays.
func TestDamagedExport(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	for i := range 20 {
		m.do(t, batch(t, event.RunID(fmt.Sprint("r", i)), started, custom(i)))
	}
	want := m.sums(t)
	var export bytes.Buffer
	if _, err := m.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < export.Len(); i += 1 + export.Len()/64 {
		bad := bytes.Clone(export.Bytes())
		bad[i] ^= 0x10
		if err := m.Restore(io.NopCloser(bytes.NewReader(bad))); err == nil {
			t.Fatalf("a flipped bit at %d was restored", i)
		}
		if err := m.Restore(io.NopCloser(bytes.NewReader(export.Bytes()[:i]))); err == nil {
			t.Fatalf("%d of %d bytes were restored", i, export.Len())
		}
	}
	if got := m.sums(t); got != want {
		t.Fatalf("got %x, want %x", got, want)
	}
}

// tempDirs returns a function that creates new directories. All of them are removed when the test ends.
func tempDirs(t *testing.T) func() string {
	root := t.TempDir()
	n := 0
	return func() string { n++; return fmt.Sprintf("%s/%d", root, n) }
}

// settle returns when the flusher has done its current tasks.
func (m *machine) settle() {
	if err := m.state.Tasks.Await(context.Background(), m.state.Store, func() error { return nil }); err != nil {
		panic(err)
	}
}

func (m *machine) bytesUnder(t tb, kind byte) (n int) {
	t.Helper()
	keys, err := m.state.Store.AppendKeys(nil, []byte{kind}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	txn := m.state.Store.NewTransaction(false)
	defer txn.Discard()
	for _, k := range keys {
		item, err := txn.Get(k)
		if err != nil {
			t.Fatal(err)
		}
		n += int(item.ValueSize())
	}
	return n
}

// must returns v, or panics with err.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
