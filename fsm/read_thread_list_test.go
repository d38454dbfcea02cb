package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// listThreads reads all pages of a list.
func (m *machine) listThreads(t tb, prefix string, limit int, byID bool) (all []event.ThreadSummary) {
	t.Helper()
	for cursor := ""; ; {
		l := threadLister{prefix: prefix, limit: limit, byID: byID}
		if cursor != "" {
			at, err := stored.ParseActiveAt(cursor)
			if err != nil {
				t.Fatal(err)
			}
			l.after = &at
		}
		page, next, err := l.read(ctxOf(t), m.state)
		if err != nil || len(page) > limit {
			t.Fatal(len(page), err)
		}
		all = append(all, page...)
		if cursor = next; next == "" {
			return all
		}
	}
}

func withPrefix(all []event.ThreadSummary, prefix string) (some []event.ThreadSummary) {
	for _, t := range all {
		if strings.HasPrefix(string(t.ThreadID), prefix) {
			some = append(some, t)
		}
	}
	return some
}

func diffThreads(t tb, what string, got, want []event.ThreadSummary) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s:\ngot  %v\nwant %v", what, got, want)
	}
}

// TestThreadsWithPrefix: a list with a prefix has the same threads, in the same order, as the list of all threads. This
// is so for both ways to find them, and while the index of thread ids is incomplete.
func TestThreadsWithPrefix(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := openCurrent(t)
		defer m.close(t)
		var runs []event.RunID
		t.Repeat(map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				id := event.RunID(fmt.Sprintf("%s%d", rapid.SampledFrom([]string{"a:", "a", "b:"}).Draw(t, "tenant"), len(runs)))
				thread := event.ThreadID(rapid.SampledFrom([]string{string(id), "a:t", "a:u", "a", "a:1", "b:0", "b:t"}).Draw(t, "thread"))
				m.do(t, event.CreateRun{Run: id, Thread: thread, Started: ptr(ev(t, started))})
				runs = append(runs, id)
			},
			"end": func(t *rapid.T) {
				if len(runs) > 0 {
					m.do(t, batch(t, rapid.SampledFrom(runs).Draw(t, "run"), finished))
				}
			},
			"delete": func(t *rapid.T) {
				if len(runs) > 0 {
					m.do(t, event.DeleteRun{Run: rapid.SampledFrom(runs).Draw(t, "run")})
				}
			},
			"flush": func(t *rapid.T) { m.flushNow(t) },
			"index": func(t *rapid.T) {
				m.indexThreads(t, rapid.IntRange(1, 9).Draw(t, "keys"))
			},
			"": func(t *rapid.T) {
				all := m.listThreads(t, "", 100, false)
				prefix, limit := rapid.SampledFrom([]string{"a", "a:", "b:", "b:t", "c"}).Draw(t, "prefix"), rapid.IntRange(1, 5).Draw(t, "limit")
				want := withPrefix(all, prefix)
				diffThreads(t, "by activity", m.listThreads(t, prefix, limit, false), want)
				diffThreads(t, "by id", m.listThreads(t, prefix, limit, true), want)
			},
		})
	})
}

// indexThreads continues to build the index of thread ids. Only the flusher may do this. It returns false if the index was
// complete before.
func (m *machine) indexThreads(t tb, most int) (did bool) {
	t.Helper()
	done := make(chan error, 1)
	m.flusher.tasks <- task{m.store, func() (err error) {
		did, err = m.store.IndexThreads(most)
		done <- err
		return nil
	}}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return did
}

// The threads of one tenant are complete among many of another, in memory, after a flush, and after a restart.
func TestPrefixAmongManyThreads(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const tenants = 2 * (maxSkippedThreads + 100)
	everywhere(t, func(m *machine) {
		for i := 0; i < tenants; {
			var group []event.Command
			for range 500 {
				id := event.RunID(fmt.Sprintf("other:%d", i))
				if i%(tenants/10) == 0 {
					id = event.RunID(fmt.Sprintf("acme:%d", i))
				}
				group = append(group, event.CreateRun{Run: id, Thread: event.ThreadID(id + "-thread"), Started: ptr(ev(t, started))})
				if i++; i%2 == 0 {
					group = append(group, batch(t, id, finished))
				}
			}
			m.do(t, group...)
		}
	}, func(m *machine, where string) {
		want := withPrefix(m.listThreads(t, "", event.MaxRunLimit, false), "acme:")
		if len(want) < 10 {
			t.Fatalf("%s: %d threads", where, len(want))
		}
		diffThreads(t, where, m.listThreads(t, "acme:", 3, false), want)
		for m.indexThreads(t, 1000) {
		}
		m.renewView()
		diffThreads(t, where+", with the index", m.listThreads(t, "acme:", 3, false), want)
		err := m.store.View(func(txn *badger.Txn) error {
			all, whole, err := m.store.ThreadIDs(txn, "acme:", maxNamedThreads)
			if err != nil || !whole || len(all) == 0 {
				return err // in memory, there may be none
			}
			some, whole, err := m.store.ThreadIDs(txn, "acme:", len(all)/2)
			if whole || len(some) > 0 {
				t.Errorf("%s: %d of %d ids are called all", where, len(some), len(all))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// An earlier version does not know the index. The threads that it creates are in the list when this version runs again.
func TestThreadsOfEarlierVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create := func(m *machine, thread event.ThreadID) {
		m.do(t, event.CreateRun{Run: event.RunID("run of " + thread), Thread: thread, Started: ptr(ev(t, started))})
		m.flushNow(t)
	}
	index := func(m *machine) {
		for m.indexThreads(t, 1000) {
		}
		m.renewView()
	}
	m := open(t, dir)
	create(m, "a:1")
	index(m)
	mark, key := []byte(nil), []byte{stored.KeyThreadID}
	err := m.store.View(func(txn *badger.Txn) (err error) { mark, err = badgerdb.Get(txn, key); return err })
	if err != nil {
		t.Fatal(err)
	}
	create(m, "a:2")
	if err := m.store.Remove([][]byte{append(key, "a:2"...)}); err != nil {
		t.Fatal(err)
	}
	if err := m.store.Put(key, mark); err != nil { // as the earlier version leaves it
		t.Fatal(err)
	}
	m.crash(t)
	m = open(t, dir)
	defer m.close(t)
	want := m.listThreads(t, "", 10, false)
	ids := func(all []event.ThreadSummary) (ids []event.ThreadID) {
		for _, t := range all {
			ids = append(ids, t.ThreadID)
		}
		return ids
	}
	if !slices.Equal(ids(want), []event.ThreadID{"a:2", "a:1"}) {
		t.Fatal(want)
	}
	diffThreads(t, "before the index is built again", m.listThreads(t, "a:", 10, true), want)
	index(m)
	diffThreads(t, "with the index", m.listThreads(t, "a:", 10, true), want)
}
