package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// ReadIndex makes packsInMemory an IndexSource.
func (p *packsInMemory) ReadIndex(ctx context.Context, id command.PackID) (*index.Catalog, error) {
	if _, err := p.get(ctx, id); err != nil && !errors.Is(err, event.ErrArchiveDamaged) {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	cat, _ := index.Parse(p.catalogs[id])
	return cat, nil
}

// openIndexed opens a machine in memory whose index is in dir. The test calls its indexer.
func openIndexed(t tb, dir string, packs *packsInMemory) *machine {
	t.Helper()
	cfg := testConfig(dir)
	cfg.InMemory, cfg.Packs, cfg.Indexes = true, packs, packs
	m, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &machine{m, cfg}
}

// indexing returns a machine with an index, whose archive is on and that keeps no copies.
func indexing(t *testing.T) (*machine, *packsInMemory) {
	packs := newPacksInMemory()
	m := openIndexed(t, t.TempDir(), packs)
	t.Cleanup(func() { m.close(t) })
	m.do(t, command.LeaderStart{Term: 1, ClusterID: "c"}, command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(0))})
	return m, packs
}

// indexNow does a round of the indexer. A round that finds a damaged file ends early, so it is repeated.
func (m *machine) indexNow(t tb) {
	t.Helper()
	for err := index.ErrDamaged; err != nil; {
		if err = m.UpdateIndex(context.Background()); err != nil && !errors.Is(err, index.ErrDamaged) {
			t.Fatal(err)
		}
	}
}

// indexFiles returns the content of the index's files by their paths.
func (m *machine) indexFiles(t tb) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(m.cfg.indexDir(), "*"))
	files := make(map[string][]byte)
	for i := 0; err == nil && i < len(paths); i++ {
		files[paths[i]], err = os.ReadFile(paths[i])
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func (m *machine) indexHas(t tb, text string) bool {
	for _, data := range m.indexFiles(t) {
		if bytes.Contains(data, []byte(text)) {
			return true
		}
	}
	return false
}

// addNumbered adds the runs r<from> to r<to-1> in one entry. Each has the word w<number>x.
func (m *machine) addNumbered(t tb, from, to int) {
	var cmds []command.Command
	for i := from; i < to; i++ {
		id := event.RunID(fmt.Sprint("r", i))
		cmds = append(cmds, command.CreateRun{Run: id, Thread: event.ThreadID(fmt.Sprint("t", i/10)), Grammar: event.GrammarLenient},
			batch(t, id, textChunk("m", fmt.Sprintf("w%dx", i)), `{"type":"RUN_FINISHED"}`))
	}
	m.do(t, cmds...)
}

// Many runs are divided into catalogs, and small catalogs are merged. A run that ends late gets its row, too.
func TestIndexOfManyRuns(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m, _ := indexing(t)
	const runs = index.MaxRows + 200
	m.do(t, command.CreateRun{Run: "late", Thread: "late", Grammar: event.GrammarLenient})
	for from := 0; from < runs-160; from += 261 {
		m.addNumbered(t, from, from+261)
	}
	for from := runs - 160; from < runs; from += 10 {
		m.indexNow(t)
		m.addNumbered(t, from, from+10)
	}
	m.do(t, batch(t, "late", textChunk("m", "w5x"), `{"type":"RUN_FINISHED"}`))
	if n := search.UnindexedRuns(m.state, m.index); n != 11 {
		t.Errorf("%d runs are pending, want 11", n)
	}
	for range 2 {
		if got, page := m.hits(t, "w5x", allRuns); got != "r5/m late/m" || page.ScannedRuns != runs+1 {
			t.Errorf("got %+v", page)
		}
		m.indexNow(t)
	}
	if n, files := search.UnindexedRuns(m.state, m.index), len(m.indexFiles(t)); n != 0 || files < 2 || files > 5 {
		t.Errorf("%d runs are pending, and there are %d files", n, files)
	}
	m.flushNow(t)
	err := m.state.ViewStored(func(v *stored.View) error {
		if sum := stored.GetThreadSum(v.Txn, "t7", index.Version); sum.Runs != 10 || sum.Summary.Title != "w70x" {
			t.Errorf("the stored sum is %+v", sum)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestErasureReachesTheIndex(t *testing.T) {
	t.Parallel()
	m, _ := indexing(t)
	m.addNumbered(t, 0, 20)
	m.indexNow(t)
	m.do(t, command.DeleteRun{Run: "r0"})
	if got, _ := m.hits(t, "w0x", allRuns); got != "" || !m.indexHas(t, "w0x") {
		t.Fatalf("before the erasure: %q", got)
	}
	sums := 0 // of two threads, only one has lost a run
	err := errors.Join(m.indexer.Erase(t.Context()), m.viewFlushed(t.Context(), func(v *stored.View) error {
		return stored.EachDeletedContent(t.Context(), v.Txn, func(key []byte) error {
			if key[0] == stored.KeyThreadSum {
				sums++
			}
			return nil
		})
	}))
	if err != nil || m.indexHas(t, "w0x") || !m.indexHas(t, "w1x") || sums != 1 {
		t.Errorf("%v: the index has the deleted run or has lost the others, or %d sums are erased", err, sums)
	}
}

// searchAll returns the hits of all pages, and the most requests to the archive that one page has made.
func (m *machine) searchAll(t *testing.T, packs *packsInMemory, words string) (hits string, most int) {
	t.Helper()
	for q, more := (event.SearchQuery{Words: words}), true; more; more = q.Cursor != "" {
		packs.reset(nil)
		page, err := m.Search(t.Context(), q, allRuns)
		if err != nil || page.ArchivedRuns > 0 {
			t.Fatalf("%+v, %v", page, err)
		}
		for _, h := range page.Hits {
			hits += string(h.RunID)
		}
		q.Cursor, most = page.Cursor, max(most, packs.requests)
	}
	return hits, most
}

func TestRequestsOfASearchToTheArchive(t *testing.T) {
	t.Parallel()
	m, packs := indexing(t)
	for from := 0; from < 150; from += 50 {
		m.addNumbered(t, from, from+50)
		m.archiveAll(t)
	}
	expect := func(when string, requests int) {
		t.Helper()
		if hits, most := m.searchAll(t, packs, "w7x"); hits != "r7" || most != requests {
			t.Errorf("%s: %q with %d requests, want %d", when, hits, most, requests)
		}
	}
	expect("without rows", 3+1)
	m.indexNow(t)
	expect("with the words of the packs", 1)
	m.searchSettings.IndexBytes = 1
	m.indexNow(t)
	if expect("with a small index", 3+1); m.indexHas(t, "\nw7x\n") {
		t.Error("the small index has words")
	}
	clear(packs.catalogs)
	expect("without the catalogs of the packs", 64) // the most that one page makes

	packs.reset(func(context.Context) error { return errors.New("down") })
	stats, err := m.Stats(t.Context(), event.RunFilter{}, allRuns)
	if _, page := m.hits(t, "w7x", allRuns); page.ArchivedRuns != 150 || packs.requests != 1 || err != nil || stats.Runs[event.StatusCompleted] != 150 {
		t.Errorf("while the archive is down: %+v with %d requests; %+v, %v", page, packs.requests, stats, err)
	}
}

// A search that waits for the archive in the middle of its work does not hold up the next one.
func TestSearchesDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	m, packs := indexing(t)
	m.addNumbered(t, 0, 1)
	m.archiveAll(t)
	m.addRun(t, "local", "local", "", textChunk("m", strings.Repeat("word ", 1000)))
	waits, done := make(chan struct{}), make(chan error)
	packs.reset(func(ctx context.Context) error { close(waits); <-ctx.Done(); return ctx.Err() })
	ctx, cancel := context.WithCancel(t.Context())
	go func() { _, err := m.Search(ctx, event.SearchQuery{Words: "w0x"}, allRuns); done <- err }()
	<-waits
	got, _ := m.hits(t, "word", reads.Readable{Runs: []event.RunID{"local"}})
	if cancel(); !errors.Is(<-done, context.Canceled) || got != "local/m" {
		t.Errorf("got %q", got)
	}
}
