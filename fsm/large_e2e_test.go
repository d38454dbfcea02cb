//go:build e2e

package fsm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestDeleteLargeThread: one request deletes a thread that is too large for one Badger transaction, and the node
// continues to work.
func TestDeleteLargeThread(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, t.TempDir())
	m.converse(t, 15_000)
	if r := m.do(t, command.DeleteThread{Thread: "t"})[0]; r.Refusal != nil {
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

// TestLargeFlushInterrupted interrupts a large flush after each of its steps. After the next start, all its changes are
// there.
func TestLargeFlushInterrupted(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	sums := map[uint64]bool{}
	for step, whole := 1, false; !whole; step++ {
		m := open(t, t.TempDir())
		m.converse(t, 20)
		m.do(t, command.DeleteThread{Thread: "t"})
		whole = m.killedFlush(step)
		if whole && step < 5 {
			t.Fatalf("%d steps: the flush was not large", step)
		}
		half := filepath.Join(m.state.Store.Dir(), stored.LargeFlushFile+".tmp") // of a later one, killed before it was noted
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
		if left, err := filepath.Glob(filepath.Join(m.state.Store.Dir(), stored.LargeFlushFile+"*")); err != nil || len(left) > 0 {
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

// TestCompactGivesSpaceBack: after the levels are merged, deleted runs need no disk space.
func TestCompactGivesSpaceBack(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range 60 {
		id := event.RunID(fmt.Sprint("r", i))
		noise := strings.Map(func(rune) rune { return 'a' + rune(rnd.IntN(26)) }, strings.Repeat("x", 512<<10))
		m.do(t, batch(t, id, started, `{"type":"CUSTOM","name":"n","value":"`+noise+`"}`, finished))
		m.flushNow(t)
	}
	const full = 60 * 512 << 10 * 5 / 8 // letters compress to five bits
	m.do(t, keepRuns(1))
	m.purgeDue(t)
	m.flushNow(t)
	c := newMaintenance(&m.flusher)
	for c.Step(c.SweepDoomed) {
	}
	if owed, err := c.Owed(); err != nil || owed < full {
		t.Fatalf("%d bytes of %d are said to have been removed, %v", owed, full, err)
	}
	after := newMaintenance(&m.flusher) // of the next start
	if owed, err := after.Owed(); err != nil || owed == 0 {
		t.Fatalf("%d bytes are remembered, %v", owed, err)
	}
	compacted := make(chan error, 1)
	m.state.Store.StartCompact(t.Context(), func(err error) { compacted <- err })
	for !m.state.Store.Compacted(10 * time.Millisecond) {
		m.state.RenewView() // as the flusher does at each tick
	}
	if err := <-compacted; err != nil {
		t.Fatal(err)
	}
	if left := m.state.Store.Bytes(); left > full/6 {
		t.Fatalf("%d bytes of %d are left", left, full)
	}
}

// The changes of one command can be larger than a transaction of Badger.
func TestDeleteThreadOfManyRuns(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const runs = 100_000
	everywhere(t, func(m *machine) {
		m.do(t, command.RaiseLevel{Level: event.LevelCurrent})
		events := batch(t, "", `{"type":"RUN_STARTED","threadId":"t"}`, finished).Events
		for first := 0; first < runs; first += 500 {
			group := make([]command.Command, 500)
			for i := range group {
				group[i] = &command.Append{Run: event.RunID(fmt.Sprint("r", first+i)), Events: events}
			}
			m.do(t, group...)
		}
		m.do(t, command.DeleteThread{Thread: "t"})
	}, func(m *machine, where string) {
		page := must(m.Changes(t.Context(), 2*runs, runs+1))
		if len(page.Changes) != runs {
			t.Fatalf("%s: %d changes", where, len(page.Changes))
		}
		for n, c := range page.Changes {
			if c.Change != event.ChangeDeleted || c.RunID != event.RunID(fmt.Sprint("r", n)) {
				t.Fatalf("%s: change %d is %+v", where, n, c)
			}
		}
	})
}
