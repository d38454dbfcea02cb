package fsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
)

// hangingDisk is a log to which Badger writes during a commit. It can hang there, as a disk does.
type hangingDisk struct {
	slog.Handler
	hangs atomic.Bool
	hung  chan struct{} // receives once a commit hangs
	mend  chan struct{} // closed to let it go on
}

func newHangingDisk() *hangingDisk {
	return &hangingDisk{Handler: slog.DiscardHandler, hung: make(chan struct{}, 1), mend: make(chan struct{})}
}

func (d *hangingDisk) Enabled(context.Context, slog.Level) bool { return true }

func (d *hangingDisk) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "badger: Writing to memtable" && d.hangs.CompareAndSwap(true, false) {
		d.hung <- struct{}{}
		<-d.mend
	}
	return nil
}

// coldState returns a machine that was just opened and has data of every kind. Nothing is in its cache.
func coldState(t *testing.T, log *slog.Logger) *machine {
	t.Helper()
	m := open(t, t.TempDir())
	for _, c := range []command.Command{
		command.LeaderStart{Term: 1, ClusterID: "c"},
		batch(t, "ended", inThread("ended"), interruptedEnd("i")),
		command.CreateRun{Run: "held", Thread: "t", Parent: "ended", Holder: "h", LeaseMs: 5000},
		command.CreateRun{Run: "free", Thread: "u"},
		&command.CreateStream{Name: "s", Messages: [][]byte{[]byte("1"), []byte("2"), []byte("3")}, TTLSeconds: new(int64(3600))},
		&command.CreateStream{Name: "f", Fork: &command.Fork{Source: "s"}},
		&command.CreateStream{Name: "g", Fork: &command.Fork{Source: "ended", OfRun: true}},
	} {
		if r := m.do(t, c)[0]; r.Refusal != nil {
			t.Fatalf("%T: %v", c, r.Refusal)
		}
	}
	m.close(t)
	cfg := m.cfg
	cfg.Logger = log
	again, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &machine{again, cfg}
}

// readers read data of every kind.
func (m *machine) readers(ctx context.Context) map[string]func() error {
	return map[string]func() error{
		"run":     func() error { _, err := m.Run(ctx, "ended"); return err },
		"records": func() error { _, err := m.Records(ctx, "held", 0, 9, 1<<20); return err },
		"runs":    func() error { _, _, err := m.Runs(ctx, event.RunQuery{}); return err },
		"among": func() error {
			_, _, err := m.RunsAmong(ctx, event.RunQuery{}, map[event.RunID]event.Epoch{"held": 1})
			return err
		},
		"thread":         func() error { _, err := m.Thread(ctx, "t", reads.ThreadQuery{}); return err },
		"thread's chain": func() error { _, err := m.Thread(ctx, "t", reads.ThreadQuery{Head: "held"}); return err },
		"threads":        func() error { _, _, err := m.Threads(ctx, "", 9, ""); return err },
		"thread's records": func() error {
			_, err := m.ThreadRecords(ctx, "t", event.ThreadCursor{}, 9, 1<<20)
			return err
		},
		"stream":   func() error { _, err := m.Stream(ctx, "f"); return err },
		"messages": func() error { _, err := m.Messages(ctx, "f", 0, 9, 1<<20); return err },
		"fork":     func() error { _, err := m.Messages(ctx, "g", 0, 9, 1<<20); return err },
		"changes":  func() error { _, err := m.Changes(ctx, 0, 9); return err },
		"leases":   func() error { _, unreadable := m.Leases(); return errors.Join(unreadable...) },
		"holder":   func() error { _, err := m.HolderRuns("h"); return err },
		"overdue":  func() error { _, unreadable := m.Overdue(9); return errors.Join(unreadable...) },
	}
}

// TestAppendsDoNotWaitForTheDisk: while the disk hangs in the middle of a flush, appends are still applied. This
// includes runs that are not in memory, and readers of every kind can run at the same time.
func TestAppendsDoNotWaitForTheDisk(t *testing.T) {
	t.Parallel()
	disk := newHangingDisk()
	m := coldState(t, slog.New(disk))
	defer m.close(t)
	defer close(disk.mend)
	m.do(t, batch(t, "new", started))
	disk.hangs.Store(true)
	m.flusher.requestFlush()
	<-disk.hung

	done := make(chan string)
	readers := m.readers(t.Context())
	for what, read := range readers {
		go func() {
			if err := read(); err != nil {
				what += ": " + err.Error()
				t.Error(what)
			}
			done <- what
		}()
	}
	go func() {
		m.do(t, batch(t, "free", started), batch(t, "new", custom(1)))
		done <- "append"
	}()
	left := []string{"append"}
	for what := range readers {
		left = append(left, what)
	}
	late := time.After(await.Limit)
	for len(left) > 0 {
		select {
		case what := <-done:
			left = slices.DeleteFunc(left, func(s string) bool { return what == s || len(what) > len(s)+2 && what[:len(s)+2] == s+": " })
		case <-late:
			t.Fatalf("these wait for the disk: %v", left)
		}
	}
}

// TestDeletedWhileRead: data that is being read stays complete, even if it is deleted and removed in the meantime.
func TestDeletedWhileRead(t *testing.T) {
	t.Parallel()
	m := coldState(t, slog.New(slog.DiscardHandler))
	defer m.close(t)
	reads := map[string]func(f func(event.Record) bool) error{}
	for _, name := range []event.StreamName{"s", "f", "g"} {
		_, parts, err := m.state.ReadStream(func() (*stored.Stream, error) { return m.state.FindStream(name) })
		if err != nil {
			t.Fatal(err)
		}
		defer parts.Close()
		reads["stream "+string(name)] = func(f func(event.Record) bool) error { return parts.Each(t.Context(), 0, f) }
	}
	run, err := m.state.ReadRun("ended")
	if err != nil {
		t.Fatal(err)
	}
	defer run.Close()
	reads["run"] = func(f func(event.Record) bool) error { return run.Each(t.Context(), 0, f) }

	m.do(t, command.DeleteStream{Name: "g"}, command.DeleteStream{Name: "f"}, command.DeleteStream{Name: "s"}, command.DeleteRun{Run: "ended"})
	m.flushNow(t)
	c := newMaintenance(&m.flusher)
	for did := true; did; {
		if did = c.Step(c.SweepDoomed, c.SweepStream, c.SweepFolds); did {
			m.state.RenewView()
		}
	}
	if n := m.bytesUnder(t, stored.KeySegment); n > int(m.state.Meta().Changes.Tail)*300 {
		t.Fatalf("%d bytes of segments are left", n)
	}

	want := map[string]int{"stream s": 3, "stream f": 3, "stream g": 2, "run": 2}
	for what, each := range reads {
		n := 0
		if err := each(func(event.Record) bool { n++; return true }); err != nil || n != want[what] {
			t.Errorf("%s: %d records, want %d; %v", what, n, want[what], err)
		}
	}
	for what, read := range m.readers(t.Context()) {
		if err := read(); errors.Is(err, stored.ErrDamaged) {
			t.Errorf("%s, later: %v", what, err)
		}
	}
}

// TestReadDuringDeletion reads streams again and again while they are deleted and created again. A reader gets all
// messages, or the result that there is no stream.
func TestReadDuringDeletion(t *testing.T) {
	t.Parallel()
	fatal := make(chan error, 1)
	m, err := Open(Config{Dir: t.TempDir(), FlushInterval: time.Millisecond, FlushTimeout: await.Limit, TailCacheBytes: 1, Fatal: func(err error) { fatal <- err }})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var messages [][]byte
	for i := range 40 {
		messages = append(messages, fmt.Appendf(nil, "%0*d", 4<<10, i))
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		for i := range uint64(60) {
			var c command.Command = command.DeleteStream{Name: "s"}
			if i%2 == 0 {
				c = &command.CreateStream{Name: "s", Messages: messages}
			}
			m.Apply(entryAt(i+1, c))
			if err := m.Flush(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}()
	for reading := true; reading; {
		select {
		case err := <-fatal:
			t.Fatalf("the machine stops: %v", err)
		case <-over:
			reading = false
		default:
		}
		page, err := m.Messages(t.Context(), "s", 0, 100, 1<<30)
		if err == nil && len(page.Messages) != len(messages) || err != nil && !errors.Is(err, event.ErrStreamNotFound) {
			t.Fatalf("%d messages, %v", len(page.Messages), err)
		}
	}
}

// Many reads take the lock again while they have a view, for example to look up a run that a list has named.
func TestCloseLetsAReadWithAViewEnd(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	var view *stored.View
	if err := m.state.Locked(func() error { view = m.state.View(); return nil }); err != nil {
		t.Fatal(err)
	}
	closed, failed := make(chan error, 1), make(chan error, 1)
	go func() { closed <- m.Close() }()
	go func() {
		var err error
		for err == nil {
			err = m.state.Locked(func() error { return nil })
		}
		view.Close()
		failed <- err
	}()
	if err := await.Receive(t, "the end of the read", failed); !errors.Is(err, state.ErrClosed) {
		t.Errorf("the read has got %v", err)
	}
	if err := await.Receive(t, "the end of Close", closed); err != nil {
		t.Error(err)
	}
}
