package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

func numberedRun(i int) event.RunID { return event.RunID(fmt.Sprint("r", i)) }

// appendToRuns appends an event to each of the first n numbered runs.
func (m *machine) appendToRuns(t *testing.T, n int, raw string) {
	t.Helper()
	commands := make([]command.Command, n)
	for i := range commands {
		commands[i] = batch(t, numberedRun(i), raw)
	}
	for entry := range slices.Chunk(commands, 100) {
		for _, r := range m.do(t, entry...) {
			if r.Refusal != nil {
				t.Fatal(r.Refusal)
			}
		}
	}
}

// TestFlushesOfManyRuns: changes of many runs wait longer for their flush, so that it has several events of each run.
// But they do not wait without a limit.
func TestFlushesOfManyRuns(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	for runs, wait := range map[int]time.Duration{100: 500 * time.Millisecond, 2000: 2 * time.Second, 2900: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var flushes atomic.Int32
			cfg := Config{InMemory: true, Fatal: func(err error) { t.Error(err) }, beforeWrite: func() { flushes.Add(1) }}
			m := &machine{must(Open(cfg)), cfg}
			defer m.close(t)
			m.appendToRuns(t, runs, started)
			m.flushNow(t)
			synctest.Wait()
			flushes.Store(0)

			for i := range 3 {
				m.appendToRuns(t, runs, custom(i))
			}
			time.Sleep(wait - time.Millisecond)
			if n := flushes.Load(); n != 0 {
				t.Errorf("%d runs: %d flushes before %s", runs, n, wait)
			}
			time.Sleep(2 * time.Millisecond)
			if n := flushes.Load(); n != 1 || m.state.FlushedIndex() != m.Applied() {
				t.Errorf("%d runs: %d flushes after %s, up to index %d of %d", runs, n, wait, m.state.FlushedIndex(), m.Applied())
			}
		})
	}
}

// TestManyRunsInParts: a flush of many runs is complete, also if it needs more than one transaction.
func TestManyRunsInParts(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const runs = 2900
	dir := t.TempDir()
	m := open(t, dir)
	// The event and its open span are a little too small for the value log, so both count for the transaction.
	want := []string{started, fmt.Sprintf(`{"type":"STEP_STARTED","stepName":%q}`, strings.Repeat("n", 400))}
	m.appendToRuns(t, runs, want[0])
	m.flusher.stop()
	before := m.state.Store.Flushes
	m.appendToRuns(t, runs, want[1])
	m.flusher.flush()
	if parts := m.state.Store.Flushes - before; parts < 2 {
		t.Errorf("the flush had %d transactions", parts)
	}
	m.crash(t)

	m = open(t, dir)
	defer m.close(t)
	for i := range runs {
		if got := m.raws(t, numberedRun(i), 0); !slices.Equal(got, want) {
			t.Fatalf("run %d has %q", i, got)
		}
	}
}

// A reader leaves checkpoints of entries that no flush has written yet.
func TestCrashBetweenACheckpointAndTheFirstFlush(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.do(t, batch(t, "r", started))
	for i := range 100 {
		m.do(t, batch(t, "r", custom(i)))
	}
	if _, _, err := m.Project(t.Context(), "r", projection.KindTranscript, nil, event.ScopeRun); err != nil {
		t.Fatal(err)
	}
	if m.settle(); m.bytesUnder(t, stored.KeyCheckpoint) == 0 {
		t.Fatal("the reader has left no checkpoint")
	}
	m.crash(t)

	m = open(t, dir)
	if m.Applied() != 0 {
		t.Errorf("the machine has applied %d entries, want none", m.Applied())
	}
	m.do(t, batch(t, "r", started))
	m.flushNow(t)
	if err := m.state.Store.Remove([][]byte{stored.MetaKey}); err != nil {
		t.Fatal(err)
	}
	m.crash(t)
	if _, err := Open(testConfig(dir)); !errors.Is(err, stored.ErrDamaged) {
		t.Errorf("a flushed state without its applied index opens with %v", err)
	}
}

// TestUpkeepAfterARest: a flusher that has had nothing to do for a long time still removes a deleted run.
func TestUpkeepAfterARest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{InMemory: true, Fatal: func(err error) { t.Error(err) }}
		m := &machine{must(Open(cfg)), cfg}
		defer m.close(t)
		m.do(t, batch(t, "r", started, `{"type":"RUN_FINISHED"}`))
		m.state.Mu.RLock()
		prefix := stored.LogKey(stored.KeySegment, must(m.state.FindRun("r")).SID)
		m.state.Mu.RUnlock()
		segments := func(after time.Duration) int {
			time.Sleep(after)
			synctest.Wait()
			return len(must(m.state.Store.AppendKeys(nil, prefix, 10)))
		}
		if n := segments(10 * time.Second); n != 1 {
			t.Fatalf("%d segments before the deletion", n)
		}
		m.do(t, command.DeleteRun{Run: "r"})
		if n := segments(2 * time.Second); n != 0 {
			t.Errorf("%d segments after the deletion", n)
		}
	})
}
