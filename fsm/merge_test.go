package fsm

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestWrittenOnce: if an ended run has one segment, it is not written again. If it has several, they are written once
// more as one.
func TestWrittenOnce(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, command.CreateRun{Run: "one"}, command.CreateRun{Run: "two"})
	m.flushNow(t)
	m.do(t, batch(t, "one", started, custom(1), finished), batch(t, "two", started))
	m.flushNow(t)
	m.do(t, batch(t, "two", custom(2), finished), batch(t, "whole", started, custom(3), finished))
	m.flushNow(t)
	c := newMaintenance(&m.flusher)
	for c.Step(c.MergeEnded) {
	}
	for _, kind := range []byte{stored.KeyUnmerged, stored.KeyMerged, stored.KeySegment} {
		for run, want := range map[event.RunID]int{
			"one":   map[byte]int{stored.KeySegment: 1}[kind],
			"two":   map[byte]int{stored.KeyMerged: 2}[kind], // the segment, and the mark that it counts
			"whole": map[byte]int{stored.KeySegment: 1}[kind],
		} {
			r, err := m.state.ReadRun(run)
			if err != nil {
				t.Fatal(err)
			}
			keys, err := m.state.Store.AppendKeys(nil, stored.LogKey(kind, r.Run.SID), 10)
			if err != nil || len(keys) != want {
				t.Errorf("run %s has %d keys of kind %c, want %d: %v", run, len(keys), kind, want, err)
			}
			r.Close()
		}
	}
}

// largeBytes is the size from which a node compresses an event for the log.
const largeBytes = 8 << 10

// stream writes an ended run with one segment for each text, and returns its events.
func (m *machine) stream(t tb, run event.RunID, texts ...string) []string {
	t.Helper()
	events := []string{started}
	for _, text := range texts {
		events = append(events, said("m", text))
	}
	events = append(events, finished)
	for _, e := range events {
		m.do(t, frames.Compress(largeBytes, batch(t, run, e))...)
		m.flushNow(t)
	}
	return events
}

// longTexts returns texts that compress well, and that need three merged segments.
func longTexts() (texts []string) {
	for i := range 12 {
		texts = append(texts, strings.Repeat(fmt.Sprintf("%5d", i), 10_000))
	}
	return texts
}

func randomBase64(size int) string {
	data := make([]byte, size)
	must(rand.NewChaCha8([32]byte{}).Read(data))
	return base64.StdEncoding.EncodeToString(data)
}

// segmentsOf counts the keys of a run's segments. The merged ones include their mark.
func (m *machine) segmentsOf(run event.RunID) (unmerged, merged int) {
	r := must(m.state.ReadRun(run))
	defer r.Close()
	count := func(kind byte) int { return len(must(r.Store.AppendKeys(nil, stored.LogKey(kind, r.Run.SID), 1<<20))) }
	return count(stored.KeySegment), count(stored.KeyMerged)
}

func (m *machine) mergeOnce(t tb) (did bool) {
	t.Helper()
	m.onFlusher(t, func() {
		did = must(m.flusher.maintenance.MergeEnded())
		m.state.RenewView()
	})
	return did
}

// requireRun checks the events of a run, and proves the whole store.
func (m *machine) requireRun(t *testing.T, run event.RunID, want []string) {
	t.Helper()
	if got := m.raws(t, run, 0); !slices.Equal(got, want) {
		t.Fatalf("the %d events of %s differ from the %d that were written", len(got), run, len(want))
	}
	must(m.state.Store.Prove(func(int) error { return nil }))
}

func TestBusyNodeMerges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig("")
		cfg.FlushInterval = time.Second
		m := &machine{must(Open(cfg)), cfg}
		defer m.close(t)
		want := map[event.RunID][]string{}
		for i := range 300 { // more than one step takes
			run := event.RunID(fmt.Sprint("r", i))
			want[run] = []string{started, custom(i), custom(-i), finished}
		}
		for i := range 4 {
			for run, events := range want {
				m.do(t, batch(t, run, events[i]))
			}
			m.flushNow(t)
		}
		m.do(t, batch(t, "chat", started))
		for i := range 20 {
			m.do(t, batch(t, "chat", custom(i)))
			await.Pass(cfg.FlushInterval / 4)
		}
		for run, events := range want {
			if unmerged, merged := m.segmentsOf(run); unmerged != 0 || merged != 2 || !slices.Equal(m.raws(t, run, 0), events) {
				t.Fatalf("%s has %d unmerged and %d merged keys, and the events %s", run, unmerged, merged, m.raws(t, run, 0))
			}
		}
	})
}

// Something happens after each step of a merge. The last run has more old segments than one step removes.
func TestMergeIsInterrupted(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	requireMerged := func(t *testing.T, m *machine, want []string) {
		m.requireRun(t, "r", want)
		m.onFlusher(t, func() { must(m.flusher.maintenance.IndexEnded()) })
		m.doMaintenance(t)
		if unmerged, merged := m.segmentsOf("r"); unmerged+merged > 4 {
			t.Errorf("%d unmerged and %d merged keys", unmerged, merged)
		}
		m.requireRun(t, "r", want)
	}
	requireGone := func(t *testing.T, m *machine) {
		if m.doMaintenance(t); m.copyKeys(t) != 0 {
			t.Errorf("%d keys are left", m.copyKeys(t))
		}
	}
	for name, interrupt := range map[string]func(*testing.T, *machine, []string){
		"reader": func(t *testing.T, m *machine, want []string) {
			r := must(m.state.ReadRun("r"))
			defer r.Close()
			var got []string
			err := r.Each(t.Context(), 0, func(rec event.Record) bool {
				m.mergeOnce(t)
				got = append(got, string(rec.Raw))
				return true
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%d of %d events: %v", len(got), len(want), err)
			}
			requireMerged(t, m, want)
		},
		"snapshot": func(t *testing.T, m *machine, want []string) {
			other := open(t, "")
			defer other.close(t)
			other.restoreFrom(t, m)
			if requireMerged(t, other, want); other.sums(t) != m.sums(t) {
				t.Error("the states differ")
			}
		},
		"archive": func(t *testing.T, m *machine, want []string) {
			m.archiveAll(t)
			requireGone(t, m)
			m.requireRun(t, "r", want)
		},
		"deletion": func(t *testing.T, m *machine, _ []string) {
			m.do(t, command.DeleteRun{Run: "r"})
			m.flushNow(t)
			m.mergeOnce(t)
			requireGone(t, m)
		},
	} {
		for _, c := range []struct {
			texts []string
			steps int
		}{{longTexts(), 0}, {longTexts(), 1}, {longTexts(), 2}, {longTexts(), 3}, {slices.Repeat([]string{"a"}, 1010), 1}} {
			t.Run(fmt.Sprintf("%s after %d steps of %d segments", name, c.steps, len(c.texts)), func(t *testing.T) {
				m, _ := archiving(t)
				want := m.stream(t, "r", c.texts...)
				for range c.steps {
					if !m.mergeOnce(t) {
						t.Fatal("the merge has ended too early")
					}
				}
				interrupt(t, m, want)
			})
		}
	}
}

// filesOf reads the first MiB of each file of a running machine. In a small store, only zeros follow.
func filesOf(t *testing.T, dir string) map[string][]byte {
	files := map[string][]byte{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		f := must(os.Open(filepath.Join(dir, path)))
		defer f.Close()
		files[path], err = io.ReadAll(io.LimitReader(f, 1<<20))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// The power fails during each step of a merge, when the disk has only the beginning of the step's transaction.
func TestPowerCutDuringMerge(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	want := m.stream(t, "r", longTexts()...)
	sums := m.sums(t)
	written := func(file []byte) int { return len(bytes.TrimRight(file, "\x00")) }
	for range 3 {
		before := filesOf(t, m.cfg.Dir)
		m.mergeOnce(t)
		for _, percent := range []int{40, 95, 100} {
			dir, cut := t.TempDir(), fstest.MapFS{}
			for path, data := range filesOf(t, m.cfg.Dir) {
				if from := written(before[path]); filepath.Ext(path) == ".mem" {
					clear(data[from+(written(data)-from)*percent/100:])
				}
				cut[path] = &fstest.MapFile{Data: data}
			}
			if err := os.CopyFS(dir, cut); err != nil {
				t.Fatal(err)
			}
			again := open(t, dir)
			_, complete := m.segmentsOf("r")
			if _, merged := again.segmentsOf("r"); (merged == complete) != (percent == 100) {
				t.Errorf("%d %% of the step have left %d of %d merged keys", percent, merged, complete)
			}
			again.requireRun(t, "r", want)
			again.doMaintenance(t)
			again.requireRun(t, "r", want)
			if unmerged, merged := again.segmentsOf("r"); unmerged != 0 || merged != 4 || again.sums(t) != sums {
				t.Errorf("%d unmerged and %d merged keys, sums %x, want %x", unmerged, merged, again.sums(t), sums)
			}
			again.close(t)
		}
	}
}

// A merge makes a second copy of a run. An erasure removes both, also if the merge is not complete.
func TestErasureAfterMerge(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir())
		cfg.FlushInterval = time.Second / 2 // an erasure waits until upkeep has renewed the view of readers
		m := &machine{must(Open(cfg)), cfg}
		kept := m.stream(t, "kept", "one", "two")
		m.stream(t, "merged", "secret text", randomBase64(1000))
		m.stream(t, "begun", append([]string{"secret text", randomBase64(2000)}, longTexts()...)...)
		m.mergeOnce(t)
		secrets := [][]byte{[]byte("secret text"), []byte(longTexts()[11])}
		for _, run := range []event.RunID{"merged", "begun"} {
			r := must(m.state.ReadRun(run))
			secrets = append(secrets, must(badgerdb.Get(r.Txn, append(stored.LogKey(stored.KeyMerged, r.Run.SID), make([]byte, 8)...))))
			r.Close()
			m.do(t, command.DeleteRun{Run: run})
		}
		onDisk := func(files [][]byte) (n int) {
			for _, secret := range secrets {
				if slices.ContainsFunc(files, func(file []byte) bool { return frames.Contains(file, string(secret)) }) {
					n++
				}
			}
			return n
		}
		if n := onDisk(slices.Collect(maps.Values(filesOf(t, m.cfg.Dir)))); n != len(secrets) {
			t.Errorf("only %d copies are found before the erasure", n)
		}
		if err := m.Erase(t.Context()); err != nil {
			t.Error(err)
		}
		m.doMaintenance(t)
		m.requireRun(t, "kept", kept)
		m.close(t)
		for _, path := range must(filepath.Glob(filepath.Join(m.cfg.Dir, "db-*", "*"))) {
			if onDisk([][]byte{must(os.ReadFile(path))}) > 0 {
				t.Errorf("%s has deleted content", path)
			}
		}
	})
}

// A picture takes about its own size, not that of its base64. The short reply after it is no reason to copy it.
func TestPictureIsStoredOnce(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	const size = 300_000
	m.stream(t, "r", append([]string{randomBase64(size)}, slices.Repeat([]string{"token"}, 20)...)...)
	m.doMaintenance(t)
	var export bytes.Buffer
	must(m.Export(t.Context(), &export))
	_, merged := m.segmentsOf("r")
	if n := m.bytesUnder(t, stored.KeySegment); merged > 0 || max(n, export.Len()) > size*1.05 {
		t.Errorf("%d merged keys, %d bytes stored, %d exported", merged, n, export.Len())
	}
}
