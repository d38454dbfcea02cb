package fsm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

const forgetHours = 25

// newForgetter returns a machine that the test leads, at a level that can forget.
func newForgetter(t *testing.T, dir string) *scheduler {
	s := newScheduler(t, dir)
	s.must(command.RaiseLevel{Level: command.LevelChanges})
	return s
}

func forgetting(maxAgeMs *int64) command.SetRetention {
	return command.SetRetention{MaxAgeMs: maxAgeMs, ForgetAfterMs: new(int64(forgetHours * 3_600_000))}
}

// pass lets hours pass, and then purges, forgets and sweeps as a leader does.
func (s *scheduler) pass(hours event.Time) {
	s.t.Helper()
	s.now += hours * 3_600_000
	for idle := 0; idle < 3; idle++ {
		s.now += 60_000
		s.must(command.SetClock{})
		s.doMaintenance(s.t)
		s.indexAll(s.t)
		due, unreadable := s.Overdue(100)
		if unreadable != nil {
			s.t.Fatal(unreadable)
		}
		if len(due) > 0 {
			s.must(due...)
			idle = 0
		}
	}
}

func (s *scheduler) wantRun(id event.RunID, want error) {
	s.t.Helper()
	if _, err := s.RunHead(s.t.Context(), id); !errors.Is(err, want) {
		s.t.Fatalf("%s: got %v, want %v", id, err, want)
	}
}

// keysByKind leaves out the numbers of flushes and the segments of changes, which depend on the flushes and have limits.
func (s *scheduler) keysByKind() map[string]int {
	counts := map[string]int{}
	for _, key := range must(s.state.Store.AppendKeys(nil, nil, 1<<20)) {
		if key[0] != stored.FlushKey(0)[0] && !bytes.HasPrefix(key, stored.LogKey(stored.KeySegment, stored.ChangesID)) {
			counts[string(key[:1])]++
		}
	}
	return counts
}

func TestTenPeriodsLeaveNoMoreKeysThanTwo(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	s := newForgetter(t, dir)
	s.must(forgetting(new(int64(3_600_000))))
	var afterTwo map[string]int
	for period := 1; period <= 10; period++ {
		for n := range 40 {
			id := event.RunID(fmt.Sprint(period, "-", n))
			chat, child := event.ThreadID("chat"+id), childrun.CallOf("k").Thread(event.ThreadID(id))
			end := batch(t, id, finished)
			created := s.try(command.CreateRun{Run: id, Thread: event.ThreadID(id), Started: new(ev(t, started)), Holder: "h", LeaseMs: 1000})[0]
			end.Epoch = &created.Run.Epoch
			s.must(
				command.CreateRun{Run: event.RunID(child), Thread: child, Started: new(ev(t, started)), Caller: id, CallerEpoch: *end.Epoch},
				batch(t, event.RunID(child), finished), end,
				batch(t, "turn"+id, inThread("turn"+id), interruptedEnd(string(id))), // this thread never ends
				command.CreateRun{Run: "erased" + id, Thread: chat, Started: new(ev(t, started)), Metadata: []byte(`{"user":"ana"}`)},
				batch(t, "erased"+id, said("m", "hello"), interruptedEnd("q")))
			if n%10 == 0 {
				s.flushNow(t)
			}
			s.must(command.DeleteThread{Thread: chat})
		}
		if s.pass(forgetHours + 1); period == 2 {
			afterTwo = s.keysByKind()
		}
		if period == 5 {
			s.close(t)
			s.machine = open(t, dir)
		}
	}
	for kind, keys := range s.keysByKind() {
		if keys > afterTwo[kind] {
			t.Errorf("%d keys of kind %s, and %d after two periods", keys, kind, afterTwo[kind])
		}
	}
	must(s.state.Store.Prove(func(int) error { return nil }))
	s.pass(forgetHours + 1)
	for kind, keys := range s.keysByKind() {
		if keys > 1 || strings.Contains("nhTi", kind) {
			t.Errorf("%d keys of kind %s without any run", keys, kind)
		}
	}
}

func TestWhenAnIDIsForgotten(t *testing.T) {
	s := newForgetter(t, "")
	s.endedRuns(t, 3)
	s.must(command.DeleteRun{Run: "r0"})
	s.pass(1000)
	s.must(forgetting(nil)) // earlier deletions count from here
	s.pass(forgetHours - 1)
	s.must(command.DeleteRun{Run: "r1"}, forgetting(nil))
	for _, r := range s.try(command.ForgetRun{Run: "r0"}, command.ForgetRun{Run: "r2"}, command.ForgetRun{Run: "x"}, command.ForgetPositions{Thread: stored.FingerprintOf("t")}, command.ForgetPositions{}) {
		if !errors.Is(r.Refusal, event.ErrStaleVerdict) {
			t.Fatalf("a wrong verdict gets %v", r.Refusal)
		}
	}
	s.pass(1)
	s.wantRun("r0", event.ErrRunNotFound)
	s.wantRun("r1", event.ErrRunDeleted)

	var export bytes.Buffer
	must(s.Export(t.Context(), &export))
	s.close(t)
	s.machine = open(t, "")
	if err := s.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
	s.must(command.Refound{ClusterID: "restored"})
	s.pass(1000)
	s.wantRun("r1", event.ErrRunDeleted)
	s.must(forgetting(nil))
	s.pass(0)
	s.wantRun("r1", event.ErrRunNotFound)
}

func TestOldHostIsFencedFromANewRun(t *testing.T) {
	s := newForgetter(t, "")
	var old []event.Epoch
	write := func(epoch event.Epoch) command.Command {
		a := batch(t, "r", finished)
		a.Epoch = &epoch
		return a
	}
	for range 3 {
		create := command.CreateRun{Run: "r", Thread: "t", Started: new(ev(t, started)), Holder: "h", LeaseMs: 1000, Key: event.IdempotencyKey{1}}
		s.must(create) // the loop repeats it
		for n, acquire := range []command.Command{create, command.AcquireLease{Run: "r", Holder: "h", LeaseMs: 1000}} {
			got := s.try(acquire)[0]
			if got.Refusal != nil || got.Run.Epoch.Leases() != n+1 {
				t.Fatalf("lease %d: %+v", n+1, got)
			}
			for _, epoch := range old {
				for _, r := range s.try(write(epoch), command.ReviveLease{Run: "r", Epoch: epoch}, command.ReleaseLease{Run: "r", Epoch: epoch}) {
					if !errors.Is(r.Refusal, event.ErrFenced) {
						t.Fatalf("epoch %d at %d: %v", epoch, got.Run.Epoch, r.Refusal)
					}
				}
			}
			old = append(old, got.Run.Epoch)
		}
		s.must(write(old[len(old)-1]), command.DeleteRun{Run: "r"}, forgetting(nil))
		s.pass(forgetHours)
		s.must(command.SetRetention{}) // the fence must outlast the setting
	}
}

func TestNeededIDsStay(t *testing.T) {
	t.Parallel()
	child := event.RunID(childrun.CallOf("k").Thread("t"))
	ended := batch(t, "r", started, finished)
	for name, c := range map[string]struct {
		before []command.Command
		id     event.RunID
		frees  []command.Command
	}{
		"its caller is open":        {commandsOf(t, "calls"), child, commandsOf(t, "caller ends")},
		"its caller can be retried": {commandsOf(t, "calls", "caller fails"), child, commandsOf(t, "chats")},
		"its caller asks":           {commandsOf(t, "calls", "caller asks"), child, commandsOf(t, "approves", "completes")},
		"it has a retry":            {commandsOf(t, "fails", "retry asks"), "first", []command.Command{command.DeleteRun{Run: "asker"}}},
		"a thread has its id": {
			[]command.Command{ended, batch(t, "next", `{"type":"RUN_STARTED","threadId":"r"}`, finished)}, "r", []command.Command{command.DeleteRun{Run: "next"}},
		},
		"a child's id begins with it": {
			append(commandsOf(t, "calls", "caller ends"), batch(t, "t", started, finished), command.DeleteRun{Run: "caller"}), "t", []command.Command{command.DeleteRun{Run: child}},
		},
		"a fork reads it": {
			[]command.Command{ended, &command.CreateStream{Name: "f", Fork: &command.Fork{Source: "r", OfRun: true}}}, "r", []command.Command{command.DeleteStream{Name: "f"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newForgetter(t, "")
			s.must(append(c.before, forgetting(nil), command.DeleteRun{Run: c.id})...)
			s.pass(forgetHours)
			s.wantRun(c.id, event.ErrRunDeleted)
			s.must(c.frees...)
			s.pass(forgetHours)
			s.wantRun(c.id, event.ErrRunNotFound)
		})
	}
}

// Runs and interrupts that name a forgotten run can be read and purged, also after another run has got its id.
func TestRunsOutliveForgottenIDs(t *testing.T) {
	t.Parallel()
	for _, reused := range []bool{false, true} {
		t.Run(fmt.Sprint("reused=", reused), func(t *testing.T) {
			s := newForgetter(t, "")
			s.must(append(commandsOf(t, "asks", "approves, calls", "caller ends"), forgetting(nil), command.DeleteRun{Run: "caller"})...)
			interrupts := func() string {
				return string(must(json.Marshal(must(s.Thread(t.Context(), "t", reads.ThreadQuery{})).Interrupts)))
			}
			want := interrupts()
			s.pass(forgetHours)
			if s.wantRun("caller", event.ErrRunNotFound); reused {
				s.must(batch(t, "caller", inThread("caller"), finished))
			}
			if got := interrupts(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			s.must(forgetting(new(int64(0))))
			if s.pass(0); len(s.left(t)) > 0 {
				t.Errorf("%v are not purged", s.left(t))
			}
		})
	}
}

func TestNewThreadHasNothingOfAForgottenOne(t *testing.T) {
	s := newForgetter(t, "")
	s.must(forgetting(nil))
	for _, text := range []string{"first", "second", "third"} {
		s.must(batch(t, "r", inThread("r"), said("m", text), finished))
		fold, release, err := s.ThreadTranscript(t.Context(), "t", event.ThreadCursor{Offset: 3})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(fold.AppendJSON(nil)); !strings.Contains(got, text) {
			t.Errorf("the %s thread has %s", text, got)
		}
		release()
		s.must(command.DeleteThread{Thread: "t"})
		s.pass(forgetHours)
	}
}

func TestThreadReadersLearnOfForgottenPositions(t *testing.T) {
	s := newForgetter(t, "")
	s.must(forgetting(new(int64(0))))
	s.endedRuns(t, 3)
	s.must(batch(t, "open", inThread("open")))
	s.pass(0)
	s.pass(forgetHours)
	for after, want := range map[event.ThreadCursor]error{
		{}: nil, {Ordinal: 2, Offset: 3}: nil, {Ordinal: 2, Offset: 2}: event.ErrThreadPurged, {Ordinal: 0, Offset: 1}: event.ErrThreadPurged,
	} {
		page, err := s.ThreadRecords(t.Context(), "t", after, 10, 1<<20)
		if !errors.Is(err, want) || err == nil && !slices.ContainsFunc(page.Records, func(r event.ThreadRecord) bool { return r.Run == "open" }) {
			t.Errorf("after %v: %+v, %v", after, page, err)
		}
	}
}
