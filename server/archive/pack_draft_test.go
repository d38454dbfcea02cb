package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/parquet-go/parquet-go"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/server/archive/bucket"
)

// loneLeader is the session of a leader without Raft. It applies each command at once.
type loneLeader struct {
	*session
	Log   // nil: the methods that are not below are not called
	t     testing.TB
	index uint64
}

func newLoneLeader(t testing.TB, store bucket.Store) *loneLeader {
	a, l := New(Config{Store: store}, slog.New(slog.DiscardHandler)), &loneLeader{t: t}
	t.Cleanup(a.Close)
	state, err := fsm.Open(fsm.Config{Dir: t.TempDir(), Packs: a.Packs(), FlushTimeout: await.Limit, Fatal: func(err error) { t.Error(err) }})
	l.must(err)
	t.Cleanup(func() { l.must(state.Close()) })
	a.Node = Node{Dir: t.TempDir(), Log: l, State: state}
	l.session = &session{leader: &leader{node: &a.node}}
	l.apply(command.LeaderStart{Term: 1, ClusterID: "c"})
	l.apply(command.RaiseLevel{Level: event.LevelCurrent})
	l.apply(command.SetArchive{Enabled: new(true)})
	l.session = newSession(newLeader(&a.node, 1))
	return l
}

func (l *loneLeader) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *loneLeader) ReadIndex(context.Context) error { return nil }

func (l *loneLeader) Propose(_ context.Context, cmd command.Command) (command.Result, error) {
	l.index++
	data := command.AppendEntry(nil, command.Entry{Time: 1_700_000_000_000, Commands: []command.Command{cmd}})
	return l.State.ApplyBatch([]*raft.Log{{Index: l.index, Term: 1, Data: data}})[0].([]command.Result)[0], nil
}

func (l *loneLeader) apply(cmd command.Command) {
	l.t.Helper()
	l.must(l.commit(l.t.Context(), cmd))
}

// add appends events to a run, which has a thread of its own.
func (l *loneLeader) add(id string, events ...string) {
	l.t.Helper()
	batch := event.Batch{Run: event.RunID(id)}
	for _, raw := range events {
		e, err := event.ParseEvent([]byte(raw))
		l.must(err)
		batch.Events = append(batch.Events, e)
	}
	l.apply(&command.Append{Batch: batch})
}

// end writes a run with one message, which has a number of random parts of a size.
func (l *loneLeader) end(id string, parts, size int) {
	l.t.Helper()
	events := []string{fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q,"runId":%[1]q}`, id), `{"type":"TEXT_MESSAGE_START","messageId":"m"}`}
	random := rand.New(rand.NewPCG(l.index, 1))
	for range parts {
		text := make([]byte, size)
		for i := range text {
			text[i] = byte('a' + random.IntN(26))
		}
		events = append(events, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`+string(text)+`"}`)
	}
	l.add(id, append(events, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`, fmt.Sprintf(`{"type":"RUN_FINISHED","threadId":%q,"runId":%[1]q}`, id))...)
}

// rewriteAll writes the packs with deleted or changed runs again.
func (l *loneLeader) rewriteAll() {
	l.t.Helper()
	l.must((&rounds{session: l.session, rewrite: true}).rewriteStale(l.t.Context()))
}

// packAll moves all ended runs to the bucket.
func (l *loneLeader) packAll() {
	l.t.Helper()
	l.must(l.packUntil(l.t.Context(), l.State.LogTime()))
}

// expectRows compares the rows in all files of a table, as the run's id and the metadata.
func (l *loneLeader) expectRows(b *faultybucket.Bucket, table string, want ...string) {
	l.t.Helper()
	type row struct {
		RunID    string `parquet:"run_id"`
		Metadata string `parquet:"metadata,optional"`
	}
	var got []string
	for key, file := range b.Objects() {
		if strings.HasPrefix(key, "c/tables/"+table+"/") {
			rows, err := parquet.Read[row](bytes.NewReader(file), int64(len(file)))
			l.must(err)
			for _, r := range rows {
				got = append(got, r.RunID+r.Metadata)
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		l.t.Errorf("the table %s has %q, want %q", table, got, want)
	}
}

// deleteForked deletes a run that a fork keeps.
func (l *loneLeader) deleteForked(id string) {
	l.t.Helper()
	l.apply(&command.CreateStream{Name: event.StreamName("fork-" + id), Fork: &command.Fork{Source: event.StreamName(id), OfRun: true}})
	l.apply(command.DeleteRun{Run: event.RunID(id)})
}

// watchedStore shows a test each pack before it is uploaded.
type watchedStore struct {
	*faultybucket.Bucket
	beforePack func(content io.Reader)
}

func (s *watchedStore) Put(ctx context.Context, key string, r io.Reader) error {
	if s.beforePack != nil && strings.Contains(key, packFolder) {
		s.beforePack(r)
	}
	return s.Bucket.Put(ctx, key, r)
}

func TestRunsChangeDuringTheUpload(t *testing.T) {
	t.Parallel()
	store := &watchedStore{Bucket: faultybucket.New()}
	l := newLoneLeader(t, store)
	patch := func(id event.RunID, n int) {
		l.apply(command.PatchRun{Run: id, Patch: fmt.Appendf(nil, `{"n":%d}`, n)})
	}

	l.end("a", 1, 10)
	l.end("b", 1, 10)
	patch("a", 1)
	store.beforePack = func(io.Reader) { patch("a", 2) }
	l.packAll()
	l.expectRows(store.Bucket, "runs", `a{"n":2}`, "b")

	patch("a", 3)
	store.beforePack = func(io.Reader) { l.deleteForked("b") }
	l.rewriteAll()
	l.expectRows(store.Bucket, "runs", `a{"n":3}`)

	l.end("c", 1, 10)
	l.end("d", 1, 10)
	store.beforePack = func(io.Reader) { l.apply(command.DeleteRun{Run: "c"}) }
	l.packAll()
	l.expectRows(store.Bucket, "runs", `a{"n":3}`, "d")
	l.expectRows(store.Bucket, "messages", "a", "d")
}

func TestLargeRunIsNotHeldInMemory(t *testing.T) {
	t.Parallel()
	store := &watchedStore{Bucket: faultybucket.New(), beforePack: func(content io.Reader) {
		from, _, _ := content.(*io.SectionReader).Outer()
		if _, isFile := from.(*os.File); !isFile {
			t.Errorf("the pack is uploaded from a %T", from)
		}
	}}
	l := newLoneLeader(t, store)
	l.MaxFoldBytes = 5000
	l.end("large", 6, 1000)
	l.end("small", 4, 1000)
	l.packAll()
	l.expectRows(store.Bucket, "runs", "large", "small")
	l.expectRows(store.Bucket, "messages", "small")
	if left, err := os.ReadDir(l.Dir); len(left) > 0 || err != nil {
		t.Errorf("the data directory has %v, error %v", left, err)
	}
	for size, want := range map[uint64]bool{packBytes: true, 1 << 30: false} {
		pack := &fsm.Pack{Size: size}
		if held := l.withPackIfSmall(t.Context(), pack).Value(prefetchKey{pack.ID}) != nil; held != want {
			t.Errorf("a pack of %d bytes is downloaded as a whole: %v", size, held)
		}
	}
}

func TestPackDoesNotFillTheDisk(t *testing.T) {
	t.Parallel()
	b := faultybucket.New()
	l := newLoneLeader(t, b)
	disk := diskspace.Reading{Free: 15_000}
	l.Disk = func() diskspace.Reading { return disk }
	l.end("a", 1, 10_000)
	l.end("b", 1, 10_000)
	l.end("large", 4, 10_000)
	if err := l.packUntil(t.Context(), l.State.LogTime()); err == nil || !strings.Contains(err.Error(), "too little free space") {
		t.Errorf("the error is %v", err)
	}
	if s := l.State.Archive(); s.Packs != 2 || s.WaitingRuns != 1 {
		t.Errorf("%d packs and %d waiting runs, want one pack for each small run", s.Packs, s.WaitingRuns)
	}
	disk.Free = 50_000
	l.packAll()
	l.expectRows(b, "messages", "a", "b", "large")
}

func TestPackForForksKeepsItsDay(t *testing.T) {
	t.Parallel()
	b := faultybucket.New()
	l := newLoneLeader(t, b)
	l.end("r", 1, 10)
	l.packAll()
	l.deleteForked("r")
	l.rewriteAll()
	l.expectRows(b, "runs")
	files, err := l.folder.List(t.Context(), "tables/")
	if err != nil || len(files) != 3 {
		t.Fatalf("the files are %v, error %v", files, err)
	}
	for _, file := range files {
		if !strings.Contains(file.Key, "/day=2023-11-14/") {
			t.Errorf("%s is not in the folder of the day on which the run ended", file.Key)
		}
	}
}
