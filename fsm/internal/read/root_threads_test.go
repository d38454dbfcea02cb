//go:build e2e

package read_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

func createRun(t machinetest.TB, run event.RunID, thread event.ThreadID) command.CreateRun {
	return command.CreateRun{Run: run, Thread: thread, Started: new(machinetest.Event(t, machinetest.Started))}
}

// startCaller creates a run with the id of its thread, and leases it.
func startCaller(t machinetest.TB, m *machinetest.Machine, id event.RunID) {
	m.Must(t, createRun(t, id, event.ThreadID(id)), command.AcquireLease{Run: id, Holder: "host", LeaseMs: 60_000})
}

func callChild(t machinetest.TB, caller event.RunID, n int) command.CreateRun {
	thread := childrun.CallOf(fmt.Sprint(n)).Thread(event.ThreadID(caller))
	c := createRun(t, event.RunID(thread), thread)
	c.Caller, c.CallerEpoch = caller, 1
	return c
}

// indexRoots continues to build the index of root threads. It returns false if the index was complete before.
func indexRoots(t machinetest.TB, m *machinetest.Machine, most int) (did bool) {
	t.Helper()
	err := m.State.Tasks.Await(t.Context(), m.State.Store, func() (err error) {
		did, err = m.State.Store.IndexRootThreads(most)
		m.State.RenewView()
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return did
}

// listRoots reads all pages of a list without children.
func listRoots(t machinetest.TB, m *machinetest.Machine, prefix string, limit int) (ids []event.ThreadID) {
	t.Helper()
	for cursor := ""; ; {
		page, next, err := m.FilterThreads(t.Context(), event.ThreadFilter{Prefix: prefix, NoChildren: true}, limit, cursor)
		if err != nil {
			t.Fatal(err)
		}
		for _, thread := range page {
			ids = append(ids, thread.ThreadID)
		}
		if cursor = next; next == "" {
			return ids
		}
	}
}

// rootEntries returns the threads in the index by activity.
func rootEntries(t machinetest.TB, m *machinetest.Machine) (ids []event.ThreadID) {
	t.Helper()
	err := m.State.Store.View(func(txn *badger.Txn) error {
		err := badgerdb.Scan(txn, []byte{stored.KeyRootActivity}, func(_, id []byte) error {
			ids = append(ids, event.ThreadID(id))
			return nil
		})
		if byID, _ := stored.RootThreadIDs(txn, "", read.MaxNamedThreads); !slices.Equal(byID, slices.Sorted(slices.Values(ids))) {
			t.Fatalf("the index has %v by id, and %v by activity", byID, ids)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return ids
}

// A list without children is the list of all threads without those whose child exists, however much of the index is built.
func TestThreadsWithoutChildren(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := machinetest.OpenCurrent(t)
		defer m.Close(t)
		startCaller(t, m, "a")
		runs, children := []event.RunID{"none"}, map[event.ThreadID]bool{}
		child := func(t *rapid.T) command.CreateRun { return callChild(t, "a", rapid.IntRange(0, 3).Draw(t, "call")) }
		t.Repeat(map[string]func(*rapid.T){
			"call": func(t *rapid.T) {
				if c := child(t); m.Do(c)[0].Created {
					runs, children[c.Thread] = append(runs, c.Run), true
				}
			},
			"create": func(t *rapid.T) {
				id := event.RunID(fmt.Sprint("r", len(runs)))
				m.Do(createRun(t, id, rapid.SampledFrom([]event.ThreadID{"a:t", "b", child(t).Thread}).Draw(t, "thread")))
				runs = append(runs, id)
			},
			"end": func(t *rapid.T) {
				m.Do(machinetest.Append(t, rapid.SampledFrom(runs).Draw(t, "run"), machinetest.Finished))
			},
			"delete": func(t *rapid.T) {
				if id := rapid.SampledFrom(runs).Draw(t, "run"); m.Do(command.DeleteRun{Run: id})[0].Refusal == nil {
					delete(children, event.ThreadID(id))
				}
			},
			"flush": func(t *rapid.T) { m.FlushNow(t) },
			"index": func(t *rapid.T) {
				for range rapid.IntRange(1, 4).Draw(t, "steps") {
					indexRoots(t, m, rapid.IntRange(1, 30).Draw(t, "keys"))
				}
			},
			"": func(t *rapid.T) {
				prefix := rapid.SampledFrom([]string{"", "a", "a/"}).Draw(t, "prefix")
				var want []event.ThreadID
				for _, thread := range listThreads(t, m, prefix, 100, false) {
					if !children[thread.ThreadID] {
						want = append(want, thread.ThreadID)
					}
				}
				if got := listRoots(t, m, prefix, rapid.IntRange(1, 3).Draw(t, "limit")); !slices.Equal(got, want) {
					t.Fatalf("got %v, want %v", got, want)
				}
			},
		})
		m.FlushNow(t)
		for indexRoots(t, m, 1000) {
		}
		all := listThreads(t, m, "", 100, false)
		for _, id := range rootEntries(t, m) {
			at := slices.IndexFunc(all, func(thread event.ThreadSummary) bool { return thread.ThreadID == id })
			if at < 0 {
				t.Fatalf("the index has an outdated entry of %s", id)
			}
			all = slices.Delete(all, at, at+1)
		}
	})
}

// countingContext counts how often a read asks for its error. A list does so for each key and each head that it reads.
type countingContext struct {
	context.Context
	asked int
}

func (c *countingContext) Err() error {
	c.asked++
	return c.Context.Err()
}

// A page without children reads as much behind many children as behind few. The test counts allocations, so it is not parallel.
func TestCostOfAPageWithoutChildren(t *testing.T) {
	tier.Large(t)
	m := machinetest.Open(t, t.TempDir())
	defer m.Close(t)
	m.Must(t, command.RaiseLevel{Level: event.LevelCurrent})
	startCaller(t, m, "acme:chat")
	for n := range read.MaxSkippedThreads + 1 { // so that the list with the prefix looks up ids
		run := event.RunID(fmt.Sprint("other:", n))
		m.Must(t, createRun(t, run, event.ThreadID(run)), machinetest.Append(t, run, machinetest.Finished))
	}
	m.FlushNow(t)
	for indexRoots(t, m, 1000) {
	}
	calls := 0
	costBehind := func(children int) (costs []float64) {
		for ; calls < children; calls++ {
			c := callChild(t, "acme:chat", calls)
			if m.Must(t, c); calls%2 == 0 {
				m.Must(t, machinetest.Append(t, c.Run, machinetest.Finished))
			}
		}
		m.Settle(t)   // a flush in the background would allocate
		for range 2 { // in memory, and flushed
			for _, prefix := range []string{"", "acme:"} {
				ctx := &countingContext{Context: t.Context()}
				allocations := math.Inf(1)
				for range 50 { // other goroutines can only add to the count
					allocations = min(allocations, testing.AllocsPerRun(1, func() {
						if page, _, err := m.FilterThreads(ctx, event.ThreadFilter{Prefix: prefix, NoChildren: true}, 20, ""); err != nil || len(page) == 0 {
							t.Fatal(page, err)
						}
					}))
				}
				costs = append(costs, allocations, float64(ctx.asked))
			}
			m.FlushNow(t)
		}
		return costs
	}
	few, many := costBehind(100), costBehind(3000)
	for i := range few {
		if many[i] > 1.5*few[i] {
			t.Fatalf("allocations and reads are %v behind few children, and %v behind many", few, many)
		}
	}
	if open := m.State.OpenRuns.RecentRoots.Len(); open != 1 {
		t.Errorf("a list passes %d open threads", open)
	}
}

// An earlier version writes flushes without the index. When this version runs again, it uses no outdated entry.
func TestRootThreadsAfterAnEarlierVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := machinetest.Open(t, dir)
	m.Must(t, command.RaiseLevel{Level: event.LevelCurrent})
	startCaller(t, m, "a")
	m.FlushNow(t)
	for indexRoots(t, m, 1000) {
	}
	var mark []byte
	markKey := []byte{'M'}
	if err := m.State.Store.View(func(txn *badger.Txn) (err error) { mark, err = badgerdb.Get(txn, markKey); return err }); err != nil {
		t.Fatal(err)
	}
	m.Must(t, callChild(t, "a", 0))
	m.Must(t, createRun(t, "b", "b"), machinetest.Append(t, "b", machinetest.Finished))
	m.FlushNow(t)
	b := listThreads(t, m, "b", 1, false)[0]
	err := errors.Join(
		m.State.Store.Remove([][]byte{stored.RootActivityKey(b.LastActivity, stored.FingerprintOf(b.ThreadID))}),
		m.State.Store.Put(stored.RootActivityKey(1, stored.FingerprintOf(b.ThreadID)), []byte(b.ThreadID)),
		m.State.Store.Put(markKey, mark),
	)
	if err != nil {
		t.Fatal(err)
	}
	m.Crash(t)
	m = machinetest.Open(t, dir)
	defer m.Close(t)
	want := []event.ThreadID{"b", "a"}
	for building := true; building; building = indexRoots(t, m, 1) {
		if got := listRoots(t, m, "", 1); !slices.Equal(got, want) {
			t.Fatalf("the list has %v", got)
		}
	}
	if got := rootEntries(t, m); !slices.Equal(got, want) {
		t.Errorf("the index has %v", got)
	}
}
