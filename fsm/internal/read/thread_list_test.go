//go:build e2e

package read_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// listThreads reads all pages of a list.
func listThreads(t machinetest.TB, m *machinetest.Machine, prefix string, limit int, byID bool) (all []event.ThreadSummary) {
	t.Helper()
	for cursor := ""; ; {
		page, next, err := read.ThreadsPage(t.Context(), m.State, prefix, limit, cursor, byID)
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

func diffThreads(t machinetest.TB, what string, got, want []event.ThreadSummary) {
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
		m := machinetest.OpenCurrent(t)
		defer m.Close(t)
		var runs []event.RunID
		t.Repeat(map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				id := event.RunID(fmt.Sprintf("%s%d", rapid.SampledFrom([]string{"a:", "a", "b:"}).Draw(t, "tenant"), len(runs)))
				thread := event.ThreadID(rapid.SampledFrom([]string{string(id), "a:t", "a:u", "a", "a:1", "b:0", "b:t"}).Draw(t, "thread"))
				m.Do(command.CreateRun{Run: id, Thread: thread, Started: new(machinetest.Event(t, machinetest.Started))})
				runs = append(runs, id)
			},
			"end": func(t *rapid.T) {
				if len(runs) > 0 {
					m.Do(machinetest.Append(t, rapid.SampledFrom(runs).Draw(t, "run"), machinetest.Finished))
				}
			},
			"delete": func(t *rapid.T) {
				if len(runs) > 0 {
					m.Do(command.DeleteRun{Run: rapid.SampledFrom(runs).Draw(t, "run")})
				}
			},
			"flush": func(t *rapid.T) { m.FlushNow(t) },
			"index": func(t *rapid.T) {
				indexThreads(t, m, rapid.IntRange(1, 9).Draw(t, "keys"))
			},
			"": func(t *rapid.T) {
				all := listThreads(t, m, "", 100, false)
				prefix, limit := rapid.SampledFrom([]string{"a", "a:", "b:", "b:t", "c"}).Draw(t, "prefix"), rapid.IntRange(1, 5).Draw(t, "limit")
				want := withPrefix(all, prefix)
				diffThreads(t, "by activity", listThreads(t, m, prefix, limit, false), want)
				diffThreads(t, "by id", listThreads(t, m, prefix, limit, true), want)
			},
		})
	})
}

// indexThreads continues to build the index of thread ids. Only the flusher may do this. It returns false if the index was
// complete before.
func indexThreads(t machinetest.TB, m *machinetest.Machine, most int) (did bool) {
	t.Helper()
	err := m.State.Tasks.Await(t.Context(), m.State.Store, func() (err error) {
		did, err = m.State.Store.IndexThreads(most)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return did
}

// The threads of one tenant are complete among many of another, in memory, after a flush, and after a restart.
func TestPrefixAmongManyThreads(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const tenants = 2 * (read.MaxSkippedThreads + 100)
	everywhere(t, func(m *machinetest.Machine) {
		for i := 0; i < tenants; {
			var group []command.Command
			for range 500 {
				id := event.RunID(fmt.Sprintf("other:%d", i))
				if i%(tenants/10) == 0 {
					id = event.RunID(fmt.Sprintf("acme:%d", i))
				}
				group = append(group, command.CreateRun{Run: id, Thread: event.ThreadID(id + "-thread"), Started: new(machinetest.Event(t, machinetest.Started))})
				if i++; i%2 == 0 {
					group = append(group, machinetest.Append(t, id, machinetest.Finished))
				}
			}
			m.Do(group...)
		}
	}, func(m *machinetest.Machine, where string) {
		want := withPrefix(listThreads(t, m, "", event.MaxRunLimit, false), "acme:")
		if len(want) < 10 {
			t.Fatalf("%s: %d threads", where, len(want))
		}
		diffThreads(t, where, listThreads(t, m, "acme:", 3, false), want)
		for indexThreads(t, m, 1000) {
		}
		m.State.RenewView()
		diffThreads(t, where+", with the index", listThreads(t, m, "acme:", 3, false), want)
		err := m.State.Store.View(func(txn *badger.Txn) error {
			all, whole, err := m.State.Store.ThreadIDs(txn, "acme:", read.MaxNamedThreads)
			if err != nil || !whole || len(all) == 0 {
				return err // in memory, there may be none
			}
			some, whole, err := m.State.Store.ThreadIDs(txn, "acme:", len(all)/2)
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
	create := func(m *machinetest.Machine, thread event.ThreadID) {
		m.Do(command.CreateRun{Run: event.RunID("run of " + thread), Thread: thread, Started: new(machinetest.Event(t, machinetest.Started))})
		m.FlushNow(t)
	}
	index := func(m *machinetest.Machine) {
		for indexThreads(t, m, 1000) {
		}
		m.State.RenewView()
	}
	m := machinetest.Open(t, dir)
	create(m, "a:1")
	index(m)
	mark, key := []byte(nil), []byte{stored.KeyThreadID}
	err := m.State.Store.View(func(txn *badger.Txn) (err error) { mark, err = badgerdb.Get(txn, key); return err })
	if err != nil {
		t.Fatal(err)
	}
	create(m, "a:2")
	if err := m.State.Store.Remove([][]byte{append(key, "a:2"...)}); err != nil {
		t.Fatal(err)
	}
	if err := m.State.Store.Put(key, mark); err != nil { // as the earlier version leaves it
		t.Fatal(err)
	}
	m.Crash(t)
	m = machinetest.Open(t, dir)
	defer m.Close(t)
	want := listThreads(t, m, "", 10, false)
	ids := func(all []event.ThreadSummary) (ids []event.ThreadID) {
		for _, t := range all {
			ids = append(ids, t.ThreadID)
		}
		return ids
	}
	if !slices.Equal(ids(want), []event.ThreadID{"a:2", "a:1"}) {
		t.Fatal(want)
	}
	diffThreads(t, "before the index is built again", listThreads(t, m, "a:", 10, true), want)
	index(m)
	diffThreads(t, "with the index", listThreads(t, m, "a:", 10, true), want)
}

// everywhere runs check three times: with the data in memory, after a flush, and after a restart.
func everywhere(t *testing.T, do func(m *machinetest.Machine), check func(m *machinetest.Machine, where string)) {
	t.Helper()
	dir := t.TempDir()
	m := machinetest.Open(t, dir)
	do(m)
	check(m, "in memory")
	m.FlushNow(t)
	check(m, "flushed")
	m.Close(t)
	m = machinetest.Open(t, dir)
	defer m.Close(t)
	check(m, "restarted")
}
