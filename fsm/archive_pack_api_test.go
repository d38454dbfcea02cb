package fsm

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

// packsInMemory is a PackSource with a cache.
type packsInMemory struct {
	mu       sync.Mutex
	objects  map[command.PackID][]byte
	catalogs map[command.PackID][]byte
	cache    map[Block][]byte
	requests int
	before   func(context.Context) error // is called at the start of each request, if it is set
}

func newPacksInMemory() *packsInMemory {
	return &packsInMemory{objects: map[command.PackID][]byte{}, catalogs: map[command.PackID][]byte{}, cache: map[Block][]byte{}}
}

func (p *packsInMemory) get(ctx context.Context, id command.PackID) ([]byte, error) {
	p.mu.Lock()
	p.requests++
	before := p.before
	p.mu.Unlock()
	if before != nil {
		if err := before(ctx); err != nil {
			return nil, err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if data, ok := p.objects[id]; ok {
		return data, nil
	}
	return nil, fmt.Errorf("%w: no such object", event.ErrArchiveDamaged)
}

func (p *packsInMemory) ReadBlock(ctx context.Context, b Block) ([]byte, error) {
	p.mu.Lock()
	data, ok := p.cache[b]
	p.mu.Unlock()
	if ok {
		return data, nil
	}
	data, err := p.get(ctx, b.Pack)
	if err != nil {
		return nil, err
	}
	if data = data[b.Offset:][:b.Size]; b.Matches(data) {
		p.mu.Lock()
		p.cache[b] = data
		p.mu.Unlock()
	}
	return data, nil
}

func (p *packsInMemory) OpenPack(ctx context.Context, id command.PackID) (io.ReadCloser, error) {
	data, err := p.get(ctx, id)
	return io.NopCloser(bytes.NewReader(data)), err
}

// reset empties the cache, sets the count of requests to 0, and sets what happens before each request.
func (p *packsInMemory) reset(before func(context.Context) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cache, p.requests, p.before = map[Block][]byte{}, 0, before
}

// openWith is open for a machine with an archive.
func openWith(t tb, dir string, packs *packsInMemory) *machine {
	t.Helper()
	m := open(t, dir)
	m.state.Packs = packs
	return m
}

// archiving returns a machine whose archive is on and that keeps no copies.
func archiving(t *testing.T) (*machine, *packsInMemory) {
	packs := newPacksInMemory()
	m := openWith(t, "", packs)
	t.Cleanup(func() { m.close(t) })
	m.do(t, command.LeaderStart{Term: 1, ClusterID: "c"}, command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(0))})
	return m, packs
}

// upload writes a pack as a leader does, and returns its command.
func (m *machine) upload(t tb, runs []ArchiveRun) *command.ArchiveRuns {
	t.Helper()
	var content bytes.Buffer
	w, catalog := m.NewPackWriter(&content), index.NewBuilder(func() error { return nil })
	w.Fold(1<<20, nil)
	w.Index(catalog)
	for _, r := range runs {
		if err := w.Add(context.Background(), r.SID); err != nil {
			t.Fatal(err)
		}
	}
	packs := m.state.Packs.(*packsInMemory)
	packs.mu.Lock()
	defer packs.mu.Unlock()
	c, err := w.Finish(command.PackID{Cluster: m.ClusterID(), Term: m.LeaderTerm(), Number: m.Applied()<<16 + uint64(len(packs.objects))})
	if err == nil {
		packs.catalogs[c.Pack], err = catalog.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	packs.objects[c.Pack] = content.Bytes()
	return c
}

func (m *machine) waiting(t tb) []ArchiveRun {
	t.Helper()
	runs, err := m.WaitingRuns(context.Background(), command.MaxPackRuns)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

func (m *machine) runsOf(t tb, id command.PackID) []ArchiveRun {
	t.Helper()
	runs, err := m.PackRuns(context.Background(), id)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

func (m *machine) allPacks(t tb) (all []Pack) {
	t.Helper()
	if err := m.EachPack(context.Background(), func(p Pack) error { all = append(all, p); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}

func (m *machine) dropCopies(t tb) {
	t.Helper()
	if damaged, err := m.DropLocalCopies(context.Background(), time.Now()); err != nil || damaged != nil {
		t.Fatal(damaged, err)
	}
}

// archiveAll moves all waiting runs into a new pack and drops the copies.
func (m *machine) archiveAll(t tb) command.PackID {
	t.Helper()
	c := m.upload(t, m.waiting(t))
	if r := m.do(t, c)[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
	m.dropCopies(t)
	return c.Pack
}

// copyKeys counts the keys that a pack replaces.
func (m *machine) copyKeys(t tb) (n int) {
	t.Helper()
	m.flushNow(t)
	for _, kind := range []byte{stored.KeySegment, stored.KeyMerged, stored.KeyUsed, stored.KeyCheckpoint, stored.KeyThreadFold, stored.KeyUnmerged} {
		keys, err := m.state.Store.AppendKeys(nil, []byte{kind}, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		n += len(slices.DeleteFunc(keys, func(k []byte) bool { return stored.LogOfKey(k) == stored.ChangesID }))
	}
	return n
}

// onFlusher runs f after all tasks that wait.
func (m *machine) onFlusher(t tb, f func()) {
	t.Helper()
	if err := m.state.Tasks.Await(context.Background(), m.state.Store, func() error { f(); return nil }); err != nil {
		t.Fatal(err)
	}
}

// doMaintenance does all maintenance.
func (m *machine) doMaintenance(t tb) {
	t.Helper()
	m.flushNow(t)
	m.onFlusher(t, func() {
		for c := m.flusher.maintenance; c.Step(c.SweepDoomed, c.SweepStream, c.SweepFolds, c.SweepForgotten, c.MergeEnded); {
		}
		m.state.RenewView()
	})
}

func said(id, text string) string {
	return fmt.Sprintf(`{"type":"TEXT_MESSAGE_CHUNK","messageId":%q,"delta":%q}`, id, text)
}

// addTurn adds an ended run with one message to the thread t.
func (m *machine) addTurn(t tb, run event.RunID, text string) {
	t.Helper()
	if r := m.do(t, batch(t, run, `{"type":"RUN_STARTED","threadId":"t"}`, said(string(run), text), `{"type":"RUN_FINISHED","result":1}`))[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
}

func (m *machine) transcriptOf(ctx context.Context, run event.RunID, scope event.Scope) (string, error) {
	text, _, err := m.Project(ctx, run, projection.KindTranscript, nil, scope)
	return string(text), err
}

func TestPacksOfOtherLeadersAreRefused(t *testing.T) {
	t.Parallel()
	m, _ := archiving(t)
	m.addTurn(t, "r", "text")
	c := m.upload(t, m.waiting(t))
	foreign := *c
	foreign.Pack.Cluster = "another"
	for _, r := range m.do(t, &foreign, command.LeaderStart{Term: 2}, c) {
		if r.Refusal != nil && !errors.Is(r.Refusal, event.ErrStaleVerdict) {
			t.Error(r.Refusal)
		}
	}
	if a := m.Archive(); a.Runs != 0 || a.Packs != 0 || a.RetiredPacks != 0 {
		t.Fatalf("%+v", a)
	}
	c.Pack.Term = 2
	if r := m.do(t, c, c); r[0].Refusal != nil || r[1].Refusal != nil || m.Archive().Packs != 1 || m.allPacks(t)[0].StaleSince != 0 {
		t.Errorf("a repeated pack: %v, %+v", r, m.allPacks(t))
	}
}

func TestCopiesAreDroppedAfterTheirTimeAndACheck(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m, packs := archiving(t)
	m.do(t, command.SetArchive{KeepLocalMs: new(int64(5000))})
	m.do(t, batch(t, "r", `{"type":"RUN_STARTED","threadId":"t"}`))
	for i := range 3 { // more used ids than one step removes
		var raws []string
		for n := range 400 {
			raws = append(raws, said(fmt.Sprint(i, "-", n), "text"))
		}
		m.do(t, batch(t, "r", raws...))
		m.flushNow(t)
	}
	m.do(t, batch(t, "r", finished))
	m.doMaintenance(t)
	readAll := func() (all string) { // which leaves checkpoints
		for _, scope := range []event.Scope{event.ScopeRun, event.ScopeThread} {
			text, err := m.transcriptOf(t.Context(), "r", scope)
			if all += text; err != nil {
				t.Fatal(err)
			}
			m.onFlusher(t, func() {})
		}
		return all
	}
	want := readAll()
	c := m.upload(t, m.waiting(t))
	m.do(t, c)
	keys, due, whole := m.copyKeys(t), time.UnixMilli(int64(c.LastEnd)+5000), packs.objects[c.Pack]
	keeps := func(when string, now time.Time, wantDamaged int, wantErr error) {
		t.Helper()
		damaged, err := m.DropLocalCopies(t.Context(), now)
		if len(damaged) != wantDamaged || !errors.Is(err, wantErr) || m.copyKeys(t) != keys {
			t.Fatalf("%s: damaged %v, error %v, %d of %d keys", when, damaged, err, m.copyKeys(t), keys)
		}
	}
	keeps("too early", due.Add(-time.Millisecond), 0, nil)
	for now, want := range map[time.Time]time.Time{due.Add(-time.Millisecond): due, due: {}} {
		if next, err := m.NextDrop(t.Context(), now); !next.Equal(want) || err != nil {
			t.Errorf("the next drop after %v: %v, %v", now, next, err)
		}
	}
	m.do(t, command.SetArchive{Enabled: new(false)})
	keeps("off", due, 0, nil)
	m.do(t, command.SetArchive{Enabled: new(true), KeepLocalMs: new(event.KeepLocalForever)})
	keeps("for ever", time.Now(), 0, nil)
	m.do(t, command.SetArchive{KeepLocalMs: new(int64(5000))})
	packs.reset(func(context.Context) error { return errors.New("down") })
	keeps("bucket down", due, 0, event.ErrArchiveUnavailable)
	packs.reset(nil)
	packs.objects[c.Pack] = append([]byte("X"), whole[1:]...)
	keeps("changed pack", due, 1, nil)
	keeps("changed pack again", due.Add(time.Second), 1, nil)
	if packs.requests != 1 {
		t.Errorf("the damaged pack was read %d times", packs.requests)
	}

	packs.objects[c.Pack] = whole
	if damaged, err := m.DropLocalCopies(t.Context(), due.Add(recheckAfter)); damaged != nil || err != nil {
		t.Fatal(damaged, err)
	}
	packs.reset(nil)
	if got := readAll(); got != want || packs.requests != 1 {
		t.Errorf("%d requests; the same transcripts: %t", packs.requests, got == want)
	}
	if n := m.copyKeys(t); n != 0 {
		t.Errorf("%d keys are left", n)
	}
}

// The machine's Fatal panics, so this also shows that no error of the bucket stops the node.
func TestErrorsOfTheBucket(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	m.addTurn(t, "a", "one")
	m.addTurn(t, "b", "two")
	m.do(t, &command.CreateStream{Name: "fork", Fork: &command.Fork{Source: "a", OfRun: true}})
	id := m.archiveAll(t)
	ctx := t.Context()
	fails := func(when string, want error) {
		t.Helper()
		var backup bytes.Buffer
		for name, err := range map[string]error{
			"run":            asErr(m.Run(ctx, "a")),
			"records":        asErr(m.Records(ctx, "a", 0, 10, 1000)),
			"transcript":     asErr(m.transcriptOf(ctx, "b", event.ScopeThread)),
			"thread":         asErr(m.Thread(ctx, "t", reads.ThreadQuery{})),
			"thread records": asErr(m.ThreadRecords(ctx, "t", event.ThreadCursor{}, 10, 1000)),
			"fork":           asErr(m.Messages(ctx, "fork", 0, 10, 1000)),
			"backup":         m.Backup(ctx, &backup),
			"rewrite":        m.NewPackWriter(io.Discard).Add(ctx, m.runsOf(t, id)[0].SID),
		} {
			if !errors.Is(err, want) || errors.Is(err, stored.ErrDamaged) {
				t.Errorf("%s: %s: %v", when, name, err)
			}
		}
		if backup.Len() > 0 {
			t.Errorf("%s: the backup has begun, so its error cannot be sent", when)
		}
		requests := packs.requests
		_, _, listErr := m.Runs(ctx, event.RunQuery{})
		if err := errors.Join(listErr, asErr(m.RunHead(ctx, "a")), m.Base(ctx, io.Discard, nil), m.Scrub(ctx)); err != nil || packs.requests != requests {
			t.Errorf("%s: what needs no bucket: %v", when, err)
		}
	}
	packs.reset(func(context.Context) error { return fmt.Errorf("the bucket's disk: %w", stored.ErrDamaged) })
	fails("down", event.ErrArchiveUnavailable)
	packs.reset(nil)
	packs.objects[id][len(stored.PackMagic)+5] ^= 1
	fails("changed", event.ErrArchiveDamaged)
	if _, err := m.Run(ctx, "b"); err != nil {
		t.Errorf("another run in the changed pack: %v", err)
	}
	packs.reset(nil)
	delete(packs.objects, id)
	fails("missing", event.ErrArchiveDamaged)
	if r := m.do(t, command.DeleteThread{Thread: "t"})[0]; r.Refusal != nil || m.Archive().Runs != 0 {
		t.Errorf("deleting the runs of a missing pack: %v", r.Refusal)
	}
}

func asErr[T any](_ T, err error) error { return err }

func TestThreadNeedsFewRoundTrips(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, packs := archiving(t)
		for i := range 100 {
			m.addTurn(t, event.RunID(fmt.Sprint("r", i)), "text")
		}
		m.archiveAll(t)
		ctx := t.Context()
		for name, read := range map[string]func() error{
			"page":       func() error { return asErr(m.Thread(ctx, "t", reads.ThreadQuery{Limit: 100})) },
			"transcript": func() error { return asErr(m.transcriptOf(ctx, "r99", event.ScopeThread)) },
			"branch":     func() error { return asErr(m.transcriptOf(ctx, "r99", event.ScopeBranch)) },
			"folds": func() error {
				return asErr(m.FoldThread(ctx, "t", "", projection.KindTranscript, projection.KindTools))
			},
			"step records": func() error {
				_, _, err := m.ThreadStepRecords(ctx, "t", event.ThreadCursor{}, 10, 1000)
				return err
			},
			"records in pages": func() (err error) {
				for page := (reads.ThreadRecordPage{}); err == nil && page.Next != (event.ThreadCursor{Ordinal: 99, Offset: 3}); {
					page, err = m.ThreadRecords(ctx, "t", page.Next, 20, 1<<20)
				}
				return err
			},
		} {
			packs.reset(func(context.Context) error { time.Sleep(time.Second); return nil })
			start := time.Now()
			if err := read(); err != nil || time.Since(start) != time.Second || packs.requests != 100 {
				t.Errorf("%s: %v of round trips, %d requests, error %v", name, time.Since(start), packs.requests, err)
			}
		}
	})
}

// A run of several blocks is read from each offset, and only the blocks that are needed are requested.
func TestLargeArchivedRun(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m, packs := archiving(t)
	noise, random := make([]byte, 200<<10), rand.NewChaCha8([32]byte{})
	want := []string{started}
	for range 45 {
		_, _ = random.Read(noise)
		want = append(want, `{"type":"CUSTOM","name":"n","value":"`+base64.StdEncoding.EncodeToString(noise)+`"}`)
	}
	want = append(want, finished)
	for _, raw := range want {
		m.do(t, batch(t, "r", raw))
	}
	first := m.archiveAll(t)
	c := m.upload(t, m.runsOf(t, first))
	if n := len(c.Runs[0].Blocks); n != 3 || !bytes.Equal(packs.objects[first], packs.objects[c.Pack]) {
		t.Fatalf("%d blocks, or the rewritten pack differs", n)
	}
	for from := range want {
		packs.reset(nil)
		page, err := m.Records(t.Context(), "r", event.Offset(from), 1, 1)
		if err != nil || string(page.Records[0].Raw) != want[from] || packs.requests != 1 {
			t.Fatalf("record %d: %d requests, %v", from, packs.requests, err)
		}
	}
	if got := m.raws(t, "r", 0); !slices.Equal(got, want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}

	packs.reset(nil)
	packs.objects[first][len(packs.objects[first])-1] ^= 1
	w := m.NewPackWriter(io.Discard)
	if err := w.Add(t.Context(), c.Runs[0].SID); !errors.Is(err, event.ErrArchiveDamaged) || asErr(w.Finish(c.Pack)) == nil {
		t.Errorf("a pack with a part of a run can be finished: %v", err)
	}
}

// whileReadWaits starts a read, and calls meanwhile while the read waits for the bucket. It returns the read's error.
func whileReadWaits(packs *packsInMemory, read func() error, meanwhile func()) error {
	proceed, done := make(chan struct{}), make(chan error)
	packs.reset(func(ctx context.Context) error {
		select {
		case <-proceed:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	go func() { done <- read() }()
	synctest.Wait()
	packs.mu.Lock()
	packs.before = nil
	packs.mu.Unlock()
	meanwhile()
	close(proceed)
	return <-done
}

func TestChangesWhileAReadWaits(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	// The thread has the archived runs a and b, then the run c, which is only in Badger. The fork of a has own messages.
	setUp := func(t *testing.T) (*machine, *packsInMemory, command.PackID) {
		m, packs := archiving(t)
		m.addTurn(t, "a", "one")
		m.addTurn(t, "b", "two")
		id := m.archiveAll(t)
		m.addTurn(t, "c", "three"+strings.Repeat(".", 8<<10))
		m.do(t, &command.CreateStream{Name: "fork", Fork: &command.Fork{Source: "a", OfRun: true}, Messages: [][]byte{bytes.Repeat([]byte("1"), 8<<10)}})
		m.flushNow(t)
		return m, packs, id
	}
	run := func(name string, f func(t *testing.T)) { t.Run(name, func(t *testing.T) { synctest.Test(t, f) }) }

	run("no view stays open", func(t *testing.T) {
		m, packs, _ := setUp(t)
		ctx := t.Context()
		for i, read := range []func() error{
			func() error { return asErr(m.Run(ctx, "a")) },
			func() error { return asErr(m.transcriptOf(ctx, "c", event.ScopeThread)) },
			func() error { return asErr(m.FoldThread(ctx, "t", "b", projection.KindTranscript)) },
			func() error { return asErr(m.Thread(ctx, "t", reads.ThreadQuery{})) },
			func() error { return asErr(m.ThreadRecords(ctx, "t", event.ThreadCursor{}, 100, 1<<20)) },
			func() error { return asErr(m.Messages(ctx, "fork", 0, 100, 1<<20)) },
		} {
			err := whileReadWaits(packs, read, func() {
				view := m.state.Latest
				m.do(t, command.LeaderStart{Term: 1})
				m.flushNow(t)
				if _, err := view.Txn.Get(stored.MetaKey); err == nil {
					t.Errorf("read %d keeps its view", i)
				}
			})
			if err != nil {
				t.Errorf("read %d: %v", i, err)
			}
		}
	})
	run("the pack is rewritten and deleted", func(t *testing.T) {
		m, packs, id := setUp(t)
		err := whileReadWaits(packs, func() error { return asErr(m.Run(t.Context(), "a")) }, func() {
			m.do(t, m.upload(t, m.runsOf(t, id)))
			delete(packs.objects, id)
		})
		if err != nil {
			t.Error(err)
		}
	})
	run("the run and its pack are deleted", func(t *testing.T) {
		m, packs, id := setUp(t)
		err := whileReadWaits(packs, func() error { return asErr(m.Run(t.Context(), "b")) }, func() {
			m.do(t, command.DeleteRun{Run: "b"})
			delete(packs.objects, id)
		})
		if !errors.Is(err, event.ErrRunDeleted) {
			t.Error(err)
		}
	})
	run("a later run is deleted", func(t *testing.T) {
		m, packs, _ := setUp(t)
		var out projection.ThreadFold
		err := whileReadWaits(packs, func() (err error) {
			out, err = m.FoldThread(t.Context(), "t", "", projection.KindTranscript)
			return err
		}, func() {
			m.do(t, command.DeleteRun{Run: "c"})
			m.doMaintenance(t)
		})
		if err != nil || len(out.Runs) != 2 {
			t.Errorf("%v, %v", out.Runs, err)
		}
	})
	run("a later run is archived", func(t *testing.T) {
		m, packs, _ := setUp(t)
		var text string
		err := whileReadWaits(packs, func() (err error) { text, err = m.transcriptOf(t.Context(), "c", event.ScopeThread); return err }, func() { m.archiveAll(t) })
		if err != nil || !strings.Contains(text, "three") {
			t.Errorf("%.200s, %v", text, err)
		}
	})
	run("the fork is deleted", func(t *testing.T) {
		m, packs, _ := setUp(t)
		err := whileReadWaits(packs, func() error { return asErr(m.Messages(t.Context(), "fork", 0, 100, 1<<20)) }, func() {
			m.do(t, command.DeleteStream{Name: "fork"})
			m.doMaintenance(t)
		})
		if !errors.Is(err, event.ErrStreamNotFound) {
			t.Error(err)
		}
	})
	run("a snapshot is restored", func(t *testing.T) {
		m, packs, _ := setUp(t)
		err := whileReadWaits(packs, func() error { return asErr(m.Run(t.Context(), "a")) }, func() { m.restoreFrom(t, m) })
		if !errors.Is(err, event.ErrArchiveUnavailable) {
			t.Error(err)
		}
	})
	run("another reader wants the transcript", func(t *testing.T) {
		m, packs, _ := setUp(t)
		read := func() error {
			_, release, err := m.ThreadTranscript(t.Context(), "t", event.ThreadCursor{Ordinal: 2, Offset: 3})
			if err == nil {
				release()
			}
			return err
		}
		var second error
		if err := whileReadWaits(packs, read, func() { second = read() }); err != nil || second != nil {
			t.Error(err, second)
		}
	})
	for name, transcript := range map[string]func(*machine, event.RunID, event.Ordinal) (func(), error){
		"branch": func(m *machine, id event.RunID, _ event.Ordinal) (func(), error) {
			_, release, err := m.BranchTranscript(context.Background(), id, 3)
			return release, err
		},
		"thread": func(m *machine, _ event.RunID, n event.Ordinal) (func(), error) {
			_, release, err := m.ThreadTranscript(context.Background(), "t", event.ThreadCursor{Ordinal: n, Offset: 3})
			return release, err
		},
	} {
		t.Run("another reader continues the kept "+name, func(t *testing.T) { // in real time: synctest does not notice a wait for a mutex
			m, packs, _ := setUp(t)
			read := func(id event.RunID, n event.Ordinal) error {
				release, err := transcript(m, id, n)
				if err == nil {
					release()
				}
				return err
			}
			first := read("b", 1)
			m.archiveAll(t)
			second := make(chan error, 1)
			var once sync.Once
			packs.reset(func(context.Context) (err error) {
				once.Do(func() {
					packs.reset(nil)
					go func() { second <- read("c", 2) }()
					select {
					case err = <-second:
					case <-time.After(await.Limit):
						t.Error("it waits for the first reader")
					}
				})
				return err
			})
			err := read("c", 2)
			once.Do(func() { t.Error("nobody has read the bucket") })
			if err := errors.Join(first, err); err != nil {
				t.Error(err)
			}
		})
	}
}

// restoreFrom gives m a snapshot of another machine.
func (m *machine) restoreFrom(t tb, from *machine) {
	t.Helper()
	var export bytes.Buffer
	if index, err := from.Export(context.Background(), &export); err != nil || index != from.Applied() {
		t.Fatalf("export at %d of %d: %v", index, from.Applied(), err)
	}
	if err := stored.VerifyExport(bytes.NewReader(export.Bytes())); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
}

// TestLifeOfAPack follows a pack from its upload until it is forgotten.
func TestLifeOfAPack(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	for _, run := range []event.RunID{"kept", "forked", "raced"} {
		m.addTurn(t, run, "text of "+string(run))
	}
	m.do(t, &command.CreateStream{Name: "fork", Fork: &command.Fork{Source: "forked", OfRun: true}})
	c := m.upload(t, m.waiting(t))
	m.do(t, command.DeleteRun{Run: "raced"})
	deletedAt, deletedIn := m.LogTime(), m.Applied()
	m.do(t, c)
	m.dropCopies(t)
	id := c.Pack
	rewrite := func(why string, runs int) {
		t.Helper()
		if p, err := m.Pack(id); err != nil || p.StaleSince != m.LogTime() {
			t.Fatalf("%s: %+v, %v", why, p, err)
		}
		c := m.upload(t, m.runsOf(t, id))
		m.do(t, c)
		if old, _ := m.Pack(id); old.RetiredAt != m.Applied() || len(c.Runs) != runs {
			t.Fatalf("%s: %d runs are packed again, the old pack is %+v", why, len(c.Runs), old)
		}
		m.do(t, &command.ForgetPacks{Packs: []command.PackID{id, id, c.Pack}}, command.PatchRun{Run: "kept", Retain: &command.RetainPatch{Ms: new(int64(1e9))}})
		delete(packs.objects, id)
		if id = c.Pack; len(m.allPacks(t)) != 1 || m.allPacks(t)[0].StaleSince != 0 {
			t.Fatalf("%s: %+v", why, m.allPacks(t))
		}
		if err := m.Scrub(t.Context()); err != nil {
			t.Fatal(why, err)
		}
	}
	rewrite("a run was deleted during the upload", 2)
	if m.do(t, &command.ForgetPacks{ErasedThrough: deletedIn}); fmt.Sprint(m.Archive().OldestErasure()) != fmt.Sprint(deletedAt, true) {
		t.Error("the erasure is forgotten, although the pack came after that index")
	}
	if a := m.Archive(); a.Erasable(deletedIn, 0) != 0 || a.Erasable(m.Applied(), deletedAt+1) != 0 {
		t.Error("the erasure counts as done, although a base or a stale pack has the run")
	}
	if m.do(t, &command.ForgetPacks{ErasedThrough: m.Archive().Erasable(m.Applied(), m.LogTime())}); fmt.Sprint(m.Archive().OldestErasure()) != "0 false" {
		t.Error("the erasure is not forgotten")
	}
	m.do(t, command.PatchRun{Run: "kept", Patch: []byte(`{"a":1}`)})
	rewrite("a run was patched", 2)
	m.do(t, command.DeleteRun{Run: "forked"})
	rewrite("a forked run was deleted", 2)
	page, err := m.Messages(t.Context(), "fork", 0, 10, 1000)
	if runs := m.runsOf(t, id); err != nil || len(page.Messages) != 3 || runs[0].Deleted || !runs[1].Deleted {
		t.Fatalf("the fork has %d messages, %v; the pack has %+v", len(page.Messages), err, runs)
	}
	m.do(t, command.DeleteStream{Name: "fork"})
	rewrite("the fork was deleted", 1)

	m.do(t, command.ClaimArchive{Token: "token"}, command.Refound{ClusterID: "restored"})
	if a := m.Archive(); a.InheritedPacks != 1 || a.Knows("token") || !a.Enabled || len(m.raws(t, "kept", 0)) != 3 {
		t.Fatalf("a restored cluster: %+v", a)
	}
	m.do(t, m.upload(t, m.runsOf(t, id)))
	if a := m.Archive(); a.InheritedPacks != 0 || a.Packs != 1 || a.Runs != 1 || a.ForkedRuns != 0 {
		t.Errorf("after the pack was copied: %+v", a)
	}
}

// While leaders cannot replace the token in the archive, the cluster must not forget it.
func TestOwnerTokenIsKept(t *testing.T) {
	t.Parallel()
	m, _ := archiving(t)
	m.do(t, command.SetArchive{TakeOver: true}, command.SetArchive{Enabled: new(true)})
	if !m.Archive().TakeOver {
		t.Error("a later setting ends the take-over")
	}
	m.do(t, command.ClaimArchive{Token: "found", Found: "foreign"})
	for i := range 100 {
		m.do(t, command.ClaimArchive{Token: fmt.Sprint(i), Found: "found"})
	}
	if a := m.Archive(); a.TakeOver || !a.Knows("found") || !a.Knows("99") || a.Knows("0") || a.Knows("foreign") {
		t.Errorf("%+v", a)
	}
}

// TestBackupsOfArchivedRuns restores both kinds of backups to disk, which also verifies the whole state.
func TestBackupsOfArchivedRuns(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	m.addTurn(t, "dropped", "one")
	m.archiveAll(t)
	m.addTurn(t, "copied", "two")
	m.do(t, m.upload(t, m.waiting(t)))
	m.addTurn(t, "waiting", "three")
	want, _ := m.transcriptOf(t.Context(), "waiting", event.ScopeThread)
	restore := func(write func(context.Context, io.Writer, *bool) error) string {
		dir := t.TempDir()
		f, err := os.Create(filepath.Join(t.TempDir(), "backup"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err = write(t.Context(), f, nil); err == nil {
			_, _, err = RestoreBackup(t.Context(), f, Config{Dir: dir, Fatal: func(err error) { t.Error(err) }})
		}
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	whole := open(t, restore(m.BackupNoting))
	defer whole.close(t)
	if got, err := whole.transcriptOf(t.Context(), "waiting", event.ScopeThread); got != want || whole.Archive().Packs != 0 || len(whole.waiting(t)) != 3 {
		t.Errorf("the backup with events: %s, %v, %+v", got, err, whole.Archive())
	}
	base := open(t, restore(m.Base))
	defer base.close(t)
	if _, err := base.Run(t.Context(), "copied"); !errors.Is(err, event.ErrArchiveUnavailable) {
		t.Errorf("the base without an archive: %v", err)
	}
	base.state.Packs = packs
	if got, err := base.transcriptOf(t.Context(), "waiting", event.ScopeThread); got != want || len(base.waiting(t)) != 1 {
		t.Errorf("the base: %s, %v", got, err)
	}
}

func TestScrubFindsMissingArchiveKeys(t *testing.T) {
	t.Parallel()
	for _, kind := range []byte("ABPR") {
		m, _ := archiving(t)
		m.addTurn(t, "r", "text")
		m.do(t, m.upload(t, m.waiting(t)))
		m.flushNow(t)
		keys, err := m.state.Store.AppendKeys(nil, []byte{kind}, 1)
		if err = errors.Join(err, m.state.Store.Remove(keys)); err != nil {
			t.Fatal(err)
		}
		if _, err := m.state.Store.Prove(func(int) error { return nil }); !errors.Is(err, stored.ErrDamaged) {
			t.Errorf("without the key %c: %v", kind, err)
		}
	}
}
