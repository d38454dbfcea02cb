//go:build e2e

package state_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// historyRun returns the id of the nth run. The ids are not in the order of their creation.
func historyRun(n uint64) event.RunID {
	return event.RunID(fmt.Sprintf("run-%016x", n*0x9e3779b97f4a7c15))
}

// addHistory creates and ends the runs from the given number up to another one. Each run has its own thread.
func addHistory(t machinetest.TB, m *machinetest.Machine, from, to uint64) {
	events := []event.Event{machinetest.Event(t, machinetest.Started), machinetest.Event(t, machinetest.Finished)}
	for from < to {
		var group []command.Command
		for ; from < to && len(group) < 500; from++ {
			group = append(group, &command.Append{Run: historyRun(from), Events: events})
		}
		m.Must(t, group...)
	}
}

// TestNamesOnDisk has so many runs that the filters of the index cannot decide all lookups. Unknown ids must still be
// "not found" and free for new runs. A name that Badger loses while the node runs must be damage.
func TestNamesOnDisk(t *testing.T) {
	t.Parallel()
	const runs = 1500
	fatal := make(chan error, 1)
	cfg := machinetest.Config("")
	cfg.Fatal = func(err error) { fatal <- err }
	m := machinetest.OpenWith(t, cfg)
	defer m.Close(t)
	for from := uint64(0); from < runs; from += 500 {
		addHistory(t, m, from, from+500)
		m.FlushNow(t)
	}
	undecided := 0
	for n := uint64(runs); undecided < 3; n++ {
		if m.State.Names().Lacks(stored.NameKey(historyRun(n))) {
			continue
		}
		undecided++
		if _, err := m.State.ReadRun(historyRun(n)); !errors.Is(err, event.ErrRunNotFound) {
			t.Fatalf("a run that does not exist: %v", err)
		}
		addHistory(t, m, n, n+1)
		m.FlushNow(t)
		if got := m.Events(t, historyRun(n)); len(got) != 2 {
			t.Fatalf("the new run has the events %v", got)
		}
	}

	if err := m.State.Store.Update(func(txn *badger.Txn) error { return txn.Delete(stored.NameKey(historyRun(7))) }); err != nil {
		t.Fatal(err)
	}
	m.State.RenewView()
	m.State.Cache.Names().Purge()
	if _, err := m.State.ReadRun(historyRun(7)); !errors.Is(err, stored.ErrDamaged) {
		t.Fatalf("a run whose name is lost: %v", err)
	}
	if err := <-fatal; !errors.Is(err, stored.ErrDamaged) {
		t.Fatal(err)
	}
}

var (
	historyRuns = flag.Uint64("history.runs", 100_000, "the number of ended runs in BenchmarkHistory")
	historyDir  = flag.String("history.dir", "", "where BenchmarkHistory keeps its state, so that a later call can continue")
)

// BenchmarkHistory reports what a state with many ended runs costs: the time to open it, its heap when the caches are
// full, its disk space, and the time to prove that an id is unknown.
func BenchmarkHistory(b *testing.B) {
	cfg := fsm.Config{Dir: *historyDir, FlushTimeout: time.Hour, Fatal: func(err error) { panic(err) }}
	if cfg.Dir == "" {
		cfg.Dir = b.TempDir()
	}
	m := machinetest.OpenWith(b, cfg)
	addHistory(b, m, m.State.Meta().Names, *historyRuns)
	runs := m.State.Meta().Names
	m.Close(b)

	before := heapInUse()
	began := time.Now()
	m = machinetest.OpenWith(b, cfg)
	defer m.Close(b)
	opening := time.Since(began)
	const reads = 4 * state.CachedRuns
	for n := range uint64(reads) {
		m.Events(b, historyRun(n*runs/reads))
	}
	unknown := runs
	for b.Loop() {
		if _, err := m.State.ReadRun(historyRun(unknown)); !errors.Is(err, event.ErrRunNotFound) {
			b.Fatal(err)
		}
		unknown++
	}
	b.ReportMetric(opening.Seconds(), "s/start")
	b.ReportMetric(float64(heapInUse()-before)/(1<<20), "MiB-heap")
	b.ReportMetric(float64(tableBytes(b, cfg.Dir))/float64(runs), "disk-B/run")
}

func heapInUse() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// tableBytes returns the size of Badger's tables. Its logs are sparse files of a fixed size.
func tableBytes(t machinetest.TB, dir string) (bytes int64) {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".sst" {
			return err
		}
		if info, err := d.Info(); err == nil { // otherwise a compaction has just removed it
			bytes += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}
