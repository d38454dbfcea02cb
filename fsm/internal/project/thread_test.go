//go:build e2e

package project_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/project"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/fsm/upkeep"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

// naive computes a projection from all records of the runs, which it reads through the public methods.
func naive(t machinetest.TB, m *machinetest.Machine, kind projection.Kind, runs []projection.ThreadRun) string {
	t.Helper()
	f := projection.New(kind)
	for _, r := range runs {
		projection.BeginRun(f, r.RunID)
		for i, raw := range m.Events(t, r.RunID) {
			f.Apply(event.Record{Offset: event.Offset(i), Raw: []byte(raw)})
		}
	}
	return withoutTimes(f.AppendJSON(nil))
}

// withoutTimes sets the times of records to zero.
func withoutTimes(b []byte) string {
	parts := strings.Split(string(b), `At":`)
	for i := range parts[1:] {
		parts[i+1] = strings.TrimLeft(parts[i+1], "0123456789")
	}
	return strings.Join(parts, `At":`)
}

var projections = []projection.Kind{projection.KindTranscript, projection.KindTools, projection.KindState}

// turnOf returns a run with a text, calls and a result for an older call. The run can be open or ended.
func turnOf(i, size int, end bool) []string {
	s := []string{
		fmt.Sprintf(`{"type":"RUN_STARTED","input":{"messages":[{"id":"u%d","role":"user","content":"%s"}]}}`, i, strings.Repeat("q", size)),
		fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":"c%d","toolCallName":"f"}`, i),
		fmt.Sprintf(`{"type":"TOOL_CALL_END","toolCallId":"c%d"}`, i),
		fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"r%d","toolCallId":"c%d","content":"late"}`, i, i-1),
		fmt.Sprintf(`{"type":"STATE_DELTA","delta":[{"op":"add","path":"/k%d","value":%d}]}`, i, i),
	}
	if end {
		s = append(s, `{"type":"RUN_FINISHED"}`)
	}
	return s
}

// Whatever was created, appended, deleted, flushed and read before, the projection of a thread is the same as that of
// all its records. This holds for the whole thread and for a chain of parents.
func TestThreadFoldIsTheFoldOfItsRuns(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := machinetest.OpenCurrent(t)
		defer m.Close(t)
		var runs []event.RunID
		open := map[event.RunID]bool{}
		for i := range rapid.IntRange(1, 25).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0, 1, 2:
				id := event.RunID(fmt.Sprintf("r%d", i))
				c := command.CreateRun{Run: id, Thread: "t"}
				if len(runs) > 0 && rapid.Bool().Draw(t, "child") {
					c.Parent = rapid.SampledFrom(runs).Draw(t, "parent")
				}
				end := rapid.IntRange(0, 4).Draw(t, "end") > 0
				m.Do(c, machinetest.Append(t, id, turnOf(i, rapid.SampledFrom([]int{1, 300, 3000}).Draw(t, "size"), end)...))
				runs, open[id] = append(runs, id), !end
			case 3:
				if len(runs) > 0 {
					id := rapid.SampledFrom(runs).Draw(t, "run")
					if open[id] {
						m.Do(machinetest.Append(t, id, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, i), `{"type":"RUN_ERROR","message":"lost"}`))
						open[id] = false
					} else {
						m.Do(command.DeleteRun{Run: id})
						runs = slices.DeleteFunc(runs, func(r event.RunID) bool { return r == id })
					}
				}
			case 4:
				m.FlushNow(t)
			}
			head := event.RunID("")
			if len(runs) > 0 && rapid.Bool().Draw(t, "head") {
				head = rapid.SampledFrom(runs).Draw(t, "of")
			}
			checkHeads(t, m, runs)
			checkThread(t, m, head)
		}
	})
}

// checkHeads compares the heads of the thread, which are cached together, with those of its single runs.
func checkHeads(t *rapid.T, m *machinetest.Machine, want []event.RunID) {
	runs, err := m.ReadThread(t.Context(), "t")
	defer project.CloseAll(runs)
	if err != nil || len(runs) != len(want) {
		t.Fatalf("%d runs, want %v: %v", len(runs), want, err)
	}
	for i, id := range want {
		alone, err := m.State.ReadRun(id)
		if err != nil {
			t.Fatal(err)
		}
		alone.Close()
		if got := runs[i].Run; !slices.Equal(got.EncodeHead(), alone.Run.EncodeHead()) {
			t.Fatalf("head %d\n got %+v\nwant %+v", i, got, alone.Run)
		}
	}
}

func checkThread(t *rapid.T, m *machinetest.Machine, head event.RunID) {
	for _, kind := range projections {
		got, err := m.FoldThread(t.Context(), "t", head, kind)
		if err != nil {
			t.Fatal(err)
		}
		if a, b := withoutTimes(got.Folds[0].AppendJSON(nil)), naive(t, m, kind, got.Runs); a != b {
			t.Fatalf("%s of %v\n got %s\nwant %s", kind, got.Runs, a, b)
		}
		m.Settle(t)
	}
	checkTranscript(t, m)
	if head == "" {
		return
	}
	whole, err := m.FoldThread(t.Context(), "t", "", projection.KindTranscript)
	if err != nil {
		t.Fatal(err)
	}
	joined, _, err := m.Fold(t.Context(), head, projection.KindTranscript, nil, event.ScopeThread)
	if err != nil {
		t.Fatal(err)
	}
	upTo := slices.IndexFunc(whole.Runs, func(r projection.ThreadRun) bool { return r.RunID == head })
	if a, b := string(joined.AppendJSON(nil)), naive(t, m, projection.KindTranscript, whole.Runs[:upTo+1]); a != b {
		t.Fatalf("up to %s\n got %s\nwant %s", head, a, b)
	}
}

// checkTranscript compares the transcript that is kept in memory with the complete fold, at the thread's current
// position and at an earlier one.
func checkTranscript(t *rapid.T, m *machinetest.Machine) {
	view, err := m.Thread(t.Context(), "t", reads.ThreadQuery{})
	if err != nil {
		t.Fatal(err)
	}
	at := []event.ThreadCursor{view.Cursor}
	if view.Cursor.Offset > 0 && rapid.Bool().Draw(t, "earlier") {
		at = append(at, event.ThreadCursor{Ordinal: view.Cursor.Ordinal, Offset: event.Offset(rapid.Uint64Range(0, uint64(view.Cursor.Offset)).Draw(t, "offset"))})
	}
	for _, c := range at {
		want, _, err := m.FoldThreadTo(t.Context(), "t", c)
		if err != nil {
			t.Fatal(err)
		}
		got, release, err := m.ThreadTranscript(t.Context(), "t", c)
		if err != nil {
			t.Fatal(err)
		}
		if a, b := string(projection.AppendHistory(nil, got)), string(projection.AppendHistory(nil, want)); a != b {
			t.Fatalf("at %v\n got %s\nwant %s", c, a, b)
		}
		release()
	}
}

// If a thread was read before, a new read does not start at its beginning. It processes only the new events, and at
// most the events between two checkpoints.
func TestThreadIsNotFoldedAgain(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := machinetest.Open(t, t.TempDir())
	defer m.Close(t)
	const runs = 400
	for i := range runs {
		m.Do(command.CreateRun{Run: event.RunID(fmt.Sprintf("r%d", i)), Thread: "t"},
			machinetest.Append(t, event.RunID(fmt.Sprintf("r%d", i)), turnOf(i, 100, true)...))
	}
	m.FlushNow(t)
	offered := make(state.Tasks, 10*runs) // the flusher's own queue would drop some checkpoints by chance
	for _, kind := range projections {
		before := bytesUnder(t, m, stored.KeyThreadFold)
		for _, queue := range []state.Tasks{nil, offered} { // the first reader's checkpoints are all dropped
			m.OfferCheckpointsTo(queue)
			if _, err := m.FoldThread(t.Context(), "t", "", kind); err != nil {
				t.Fatal(err)
			}
		}
		for len(offered) > 0 {
			m.State.Tasks <- <-offered
		}
		m.Settle(t)
		all, err := m.ReadThread(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		defer project.CloseAll(all)
		i, from, fold := m.NearestCheckpoint(all, kind)
		perRun := int(all[0].Run.Bytes) + project.RunFoldCost
		if left := (runs - i) * perRun; left > fold.Size()/2+2*perRun+m.Config.CheckpointBytes {
			t.Errorf("%s: %d of %d runs are folded again, from offset %d, a fold of %d bytes", kind, runs-i, runs, from, fold.Size())
		}
		if size := bytesUnder(t, m, stored.KeyThreadFold) - before; size == 0 || size > 2*runs*perRun {
			t.Errorf("%s: checkpoints take %d bytes, the runs count as %d", kind, size, runs*perRun)
		}
	}
	size, records := bytesUnder(t, m, stored.KeyThreadFold), bytesUnder(t, m, stored.KeySegment)
	if size > 3*len(projections)*records {
		t.Errorf("checkpoints take %d bytes, the records %d", size, records)
	}
}

// If any run of a thread is deleted, the thread's checkpoints are deleted too. A reader that began before the deletion
// does not write them again.
func TestDeletedRunLeavesNoThreadCheckpoint(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, t.TempDir())
	defer m.Close(t)
	for i := range 3 {
		id := event.RunID(fmt.Sprintf("r%d", i))
		m.Do(command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, turnOf(i, 5000, true)...))
	}
	m.FlushNow(t)
	if _, err := m.FoldThread(t.Context(), "t", "", projection.KindTranscript); err != nil {
		t.Fatal(err)
	}
	m.Settle(t)
	if bytesUnder(t, m, stored.KeyThreadFold) == 0 {
		t.Fatal("no checkpoint to begin with")
	}
	early, err := m.ReadThread(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	defer project.CloseAll(early)
	m.Do(command.DeleteRun{Run: "r0"})
	m.FlushNow(t)
	s := m.State
	c := upkeep.New(upkeep.Host{Store: s.Store, Log: slog.Default(), Level: s.Level, Flushed: s.FlushedIndex, RenewView: s.RenewView, Fatal: s.Fatal})
	for did := true; did; {
		if did, err = c.SweepDoomed(); err != nil {
			t.Fatal(err)
		}
	}
	if n := bytesUnder(t, m, stored.KeyThreadFold); n > 0 {
		t.Errorf("%d bytes are left", n)
	}
	if fold, err := m.FoldRuns(t.Context(), early, projection.KindTranscript, early[2].Run.Tail); err != nil || !strings.Contains(string(fold.AppendJSON(nil)), `"u0"`) {
		t.Errorf("a reader that began before the deletion: %v", err)
	}
	m.LeaveCheckpoint(early, 2, 1)
	m.Settle(t)
	if n := bytesUnder(t, m, stored.KeyThreadFold); n > 0 {
		t.Errorf("a late reader wrote %d bytes", n)
	}
	got, err := m.FoldThread(t.Context(), "t", "", projection.KindTranscript)
	if err != nil || strings.Contains(string(got.Folds[0].AppendJSON(nil)), `"u0"`) {
		t.Errorf("%v, %v", got.Runs, err)
	}
}

func TestHeadOfAThread(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	for _, r := range []struct{ id, thread, parent event.RunID }{
		{"a", "t", ""}, {"b", "t", "a"}, {"b2", "t", "a"}, {"c", "t", "b2"}, // regenerated
		{"o", "t", "unknown"}, {"o2", "t", "o"}, {"x", "u", ""}, {"y", "t", "x"}, {"self", "t", "self"},
		{"gone", "t", "a"}, {"left", "t", "gone"},
	} {
		m.Do(command.CreateRun{Run: r.id, Thread: event.ThreadID(r.thread), Parent: r.parent},
			machinetest.Append(t, r.id, machinetest.Started, `{"type":"RUN_FINISHED"}`))
	}
	m.Do(command.DeleteRun{Run: "gone"})
	for _, c := range []struct{ head, runs, missing event.RunID }{
		{"a", "a", ""}, {"b", "a b", ""}, {"c", "a b2 c", ""},
		{"o2", "o o2", "unknown"}, {"y", "y", "x"}, {"self", "self", "self"}, {"left", "left", "gone"},
	} {
		got, err := m.FoldThread(t.Context(), "t", c.head, projection.KindTranscript)
		var ids []string
		for _, r := range got.Runs {
			ids = append(ids, string(r.RunID))
		}
		if err != nil || strings.Join(ids, " ") != string(c.runs) || got.Missing != c.missing {
			t.Errorf("%s: %v, missing %q, %v; want %s, missing %q", c.head, ids, got.Missing, err, c.runs, c.missing)
		}
	}
	for head, want := range map[event.RunID]error{"nobody": event.ErrRunNotFound, "x": event.ErrRunNotFound, "gone": event.ErrRunDeleted} {
		if _, err := m.FoldThread(t.Context(), "t", head, projection.KindTranscript); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", head, err, want)
		}
	}
	if got, err := m.FoldThread(t.Context(), "empty", "", projection.KindTranscript); err != nil || len(got.Runs) != 0 || string(got.Folds[0].AppendJSON(nil)) != "[]" {
		t.Errorf("an unknown thread: %+v, %v", got, err)
	}
}

// BenchmarkFoldThread reads the transcript of a thread with many turns after each turn, as a chat page does.
func BenchmarkFoldThread(b *testing.B) {
	for _, runs := range []int{10, 1000} {
		b.Run(fmt.Sprintf("runs=%d", runs), func(b *testing.B) {
			cfg := machinetest.Config(b.TempDir())
			cfg.CheckpointBytes = 1 << 20
			m := machinetest.OpenWith(b, cfg)
			defer m.Close(b)
			for i := range runs {
				id := event.RunID(fmt.Sprintf("r%d", i))
				m.Do(command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(b, id, turnOf(i, 1000, true)...))
			}
			m.FlushNow(b)
			b.ReportAllocs()
			for b.Loop() {
				f, err := m.FoldThread(b.Context(), "t", "", projection.KindTranscript)
				if err != nil {
					b.Fatal(err)
				}
				b.SetBytes(int64(f.Folds[0].Size()))
			}
		})
	}
}

func bytesUnder(t machinetest.TB, m *machinetest.Machine, kind byte) (n int) {
	t.Helper()
	keys, err := m.State.Store.AppendKeys(nil, []byte{kind}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	txn := m.State.Store.NewTransaction(false)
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
