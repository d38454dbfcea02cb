package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// loseLabels makes the store look like that of an older version, and then begins to build the index in small steps.
func (m *machine) loseLabels(t *rapid.T) {
	steps := rapid.SampledFrom([]int{0, 2, 100}).Draw(t, "steps")
	var err error
	m.onFlusher(t, func() {
		defer m.state.RenewView()
		err = m.state.Store.Update(func(txn *badger.Txn) error {
			it := txn.NewIterator(badger.IteratorOptions{})
			defer it.Close()
			for it.Seek([]byte("x")); it.Valid() && it.Item().Key()[0] <= 'y'; it.Next() {
				if err := txn.Delete(it.Item().KeyCopy(nil)); err != nil {
					return err
				}
			}
			return nil
		})
		for whole := false; steps > 0 && !whole && err == nil; steps-- {
			whole, err = m.state.Store.IndexLabels(5)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func pages[T any](t *rapid.T, read func(cursor string) ([]T, string, error)) (all []T) {
	for cursor := ""; ; {
		page, next, err := read(cursor)
		if err != nil {
			t.Fatal(err)
		}
		if all, cursor = append(all, page...), next; next == "" {
			return all
		}
	}
}

// Filters give the same as a check of all runs and threads, whatever the index of labels has. It keeps nothing of deleted runs.
func TestFiltersAgreeWithAScan(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := openCurrent(t)
		defer m.close(t)
		m.flushNow(t)
		m.loseLabels(t)
		pick := func(from ...string) string { return rapid.SampledFrom(from).Draw(t, "pick") }
		metadata := func() []byte {
			return fmt.Appendf(nil, `{"a":%s,"b":%s}`, pick("1", `"1"`, "2", "null"), pick("true", "false", "[]"))
		}
		thread := func() event.ThreadID { return event.ThreadID(pick("t1", "t2", "t3", "u1", "u2")) }
		var ids []event.RunID
		for i := range rapid.IntRange(1, 25).Draw(t, "runs") {
			ids = append(ids, event.RunID(fmt.Sprint(pick("a", "b"), i)))
			m.do(t, command.CreateRun{Run: ids[i], Thread: thread(), Metadata: metadata(), Agent: event.AgentName(pick("", "n")), Started: new(ev(t, started))})
			switch id := rapid.SampledFrom(ids).Draw(t, "run"); pick("patch", "thread", "thread", "end", "delete", "flush", "lose") {
			case "patch":
				m.do(t, command.PatchRun{Run: id, Patch: metadata()})
			case "thread":
				m.do(t, command.PatchThread{Thread: thread(), Patch: metadata()})
			case "end":
				m.do(t, command.CancelRun{Run: id})
			case "delete":
				m.do(t, command.CancelRun{Run: id}, command.DeleteRun{Run: id})
			case "flush":
				m.flushNow(t)
			case "lose":
				m.loseLabels(t)
			}
		}
		runs := pages(t, func(c string) ([]event.Run, string, error) { return m.Runs(ctxOf(t), event.RunQuery{Cursor: c}) })
		threads := pages(t, func(c string) ([]event.ThreadSummary, string, error) { return m.Threads(ctxOf(t), "", 0, c) })
		moment := func() *event.Time {
			if len(runs) == 0 || pick("", "", "time") == "" {
				return nil
			}
			return new(rapid.SampledFrom(runs).Draw(t, "moment").StartedAt)
		}
		for range 8 {
			labels := event.NewLabels(rapid.SampledFrom([]map[string]string{nil, {"a": "1"}, {"b": "true"}, {"a": "1", "b": "true"}}).Draw(t, "labels"))
			f, limit := event.ThreadFilter{Agent: event.AgentName(pick("", "n")), Metadata: labels, Since: moment(), Until: moment(), Prefix: pick("", "t")}, rapid.IntRange(1, 4).Draw(t, "limit")
			selects := func(metadata []byte, agent event.AgentName, at event.Time) bool {
				return labels.Match(metadata) && (f.Agent == "" || agent == f.Agent) && (f.Since == nil || at >= *f.Since) && (f.Until == nil || at < *f.Until)
			}
			q := event.RunQuery{
				Agent: f.Agent, Metadata: labels, Since: f.Since, Until: f.Until, Limit: limit,
				Status: event.Status(pick("", "", "cancelled", "running")), Prefix: pick("", "", "a"), Ascending: rapid.Bool().Draw(t, "ascending"),
			}
			want := slices.DeleteFunc(slices.Clone(runs), func(r event.Run) bool { return !listed(&r, &q) || !selects(r.Metadata, r.Agent, r.StartedAt) })
			got := pages(t, func(c string) ([]event.Run, string, error) { q.Cursor = c; return m.Runs(ctxOf(t), q) })
			if q.Ascending {
				slices.Reverse(got)
			}
			if !slices.EqualFunc(got, want, func(a, b event.Run) bool { return a.RunID == b.RunID }) {
				t.Fatalf("%+v: got %v, want %v", q, got, want)
			}
			wanted := slices.DeleteFunc(slices.Clone(threads), func(s event.ThreadSummary) bool {
				newest := runs[slices.IndexFunc(runs, func(r event.Run) bool { return r.ThreadID == s.ThreadID })]
				return f.Prefix != "" && s.ThreadID[0] != 't' || !selects(s.Metadata, newest.Agent, s.LastActivity)
			})
			found := pages(t, func(c string) ([]event.ThreadSummary, string, error) { return m.FilterThreads(ctxOf(t), f, limit, c) })
			if fmt.Sprint(found) != fmt.Sprint(wanted) {
				t.Fatalf("%+v: got %v, want %v", f, found, wanted)
			}
		}
		for _, id := range ids {
			m.do(t, command.CancelRun{Run: id}, command.DeleteRun{Run: id})
		}
		m.flushNow(t)
		err := m.state.ViewStored(func(v *stored.View) error {
			it := v.Txn.NewIterator(badger.IteratorOptions{})
			defer it.Close()
			if it.Seek([]byte("x\x00")); it.Valid() && it.Item().Key()[0] <= 'y' {
				return fmt.Errorf("the index still has %q", it.Item().Key())
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
