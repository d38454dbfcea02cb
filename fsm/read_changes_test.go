package fsm

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

func (m *machine) changes(t tb) (all []string) {
	t.Helper()
	page, err := m.Changes(ctxOf(t), 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range page.Changes {
		all = append(all, fmt.Sprintf("%s %s %s e%d %s t%d", c.Change, c.RunID, c.Status, c.Epoch, c.Holder, c.Tail))
	}
	return all
}

// TestChanges: each change is in the stream once and in order, and there is nothing else.
func TestChanges(t *testing.T) {
	t.Parallel()
	w := []string{}
	everywhere(t, func(m *machine) {
		watch := m.WatchChanges()
		defer watch.Close()
		step := func(want []string, commands ...command.Command) {
			t.Helper()
			m.do(t, commands...)
			w = append(w, want...)
			select {
			case <-watch.C():
				if want == nil {
					t.Fatal("woken for nothing")
				}
			default:
				if want != nil {
					t.Fatal("not woken")
				}
			}
		}
		e := event.Epoch(1)
		leased := func(raws ...string) *command.Append {
			a := batch(t, "r", raws...)
			a.Epoch = &e
			return a
		}
		step([]string{"created r running e0  t0", "acquired r running e1 h t0"}, command.CreateRun{Run: "r", Thread: "t", Holder: "h", LeaseMs: 1500})
		step(nil, leased(started, custom(1)))
		step([]string{"lapsed r running e1 h t2"}, command.ExpireLease{Run: "r", Epoch: 1, Tail: 2})
		step(nil, leased(custom(2)), command.ReviveLease{Run: "r", Epoch: 1, LeaseMs: 2000})
		step([]string{"released r running e1 h t3"}, command.ReleaseLease{Run: "r", Epoch: 1})
		step(nil, command.ReleaseLease{Run: "r", Epoch: 1})
		step([]string{"cancelRequested r running e1 h t3"}, command.CancelRun{Run: "r"}, command.CancelRun{Run: "r"})
		step([]string{"ended r cancelled e1 h t4"}, command.EnforceCancel{Run: "r", Epoch: 1, Tail: 3, MaxBytes: 1 << 20})
		step([]string{"created q running e0  t0", "waiting q waiting e0  t2"}, batch(t, "q", started, interruptedEnd("i")))
		step(nil, command.PatchRun{Run: "r", Patch: []byte(`{"a":1}`)})
	}, func(m *machine, where string) {
		if got := m.changes(t); fmt.Sprint(got) != fmt.Sprint(w) {
			t.Fatalf("%s: %q, want %q", where, got, w)
		}
	})
}

// TestChangesAreForgotten: changes are removed by whole hours when they are a day old. A node that replayed the log and
// a node that was restored remove the same ones. Offsets do not change.
func TestChangesAreForgotten(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	const hours = 40
	for h := range hours {
		at := event.Time(h)*stored.ChangesHour + 5
		id := event.RunID(fmt.Sprint("r", h))
		m.Apply(&raft.Log{Index: m.Applied() + 1, Term: 1, Type: raft.LogCommand,
			Data: command.AppendEntry(nil, command.Entry{Time: at, Commands: []command.Command{batch(t, id, started)}})})
		m.flushNow(t)
	}
	check := func(m *machine) {
		t.Helper()
		page, err := m.Changes(t.Context(), 15, 1000)
		if err != nil || page.First != 15 || page.Tail != hours || len(page.Changes) != hours-15 || page.Changes[0].RunID != "r15" {
			t.Fatalf("%d to %d, %d changes, %v", page.First, page.Tail, len(page.Changes), err)
		}
		if page, err = m.Changes(t.Context(), 14, 1000); err != nil || len(page.Changes) > 0 {
			t.Fatalf("%+v, %v", page, err)
		}
	}
	check(m)
	m.do(t, batch(t, "r0", custom(1))) // on a busy node, some entry is always waiting for its flush
	c := newMaintenance(&m.flusher)
	for {
		did, err := c.SweepChanges()
		if err != nil {
			t.Fatal(err)
		}
		if !did {
			break
		}
	}
	if keys, err := m.state.Store.AppendKeys(nil, stored.LogKey(stored.KeySegment, stored.ChangesID), 100); err != nil || len(keys) != hours-15 {
		t.Fatalf("%d segments are left, %v", len(keys), err)
	}
	check(m)
	want := m.sums(t)
	var export bytes.Buffer
	if _, err := m.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	other := open(t, t.TempDir())
	defer other.close(t)
	if err := other.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
	check(other)
	if got := other.sums(t); got != want {
		t.Fatalf("restored %x, want %x", got, want)
	}
}
