package fsm

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/internal/test/tier"
)

// beginRestoredAt applies the entries with which a restored cluster begins.
func (m *machine) beginRestoredAt(t tb, now event.Time) {
	m.do(t, command.RaiseLevel{Level: command.LevelChanges}, command.Refound{ClusterID: "restored"})
	m.doAt(now, command.LeaderStart{Term: 2})
}

// nextYear is after the times that entries have by default.
const nextYear = 2 * noon

func TestRestoreUsesNoOffsetAgain(t *testing.T) {
	t.Parallel()
	firsts := map[event.Offset]bool{}
	for _, now := range []event.Time{nextYear, nextYear + 1} {
		everywhere(t, func(m *machine) {
			m.do(t, batch(t, "flushed", started))
			m.flushNow(t)
			m.do(t, batch(t, "in memory", started))
			m.beginRestoredAt(t, now)
			m.do(t, batch(t, "new", started), command.LeaderStart{Term: 3})
		}, func(m *machine, where string) {
			first := must(m.Changes(t.Context(), 0, 0)).First
			page := must(m.Changes(t.Context(), first, 10))
			if firsts[first] = true; first%(1<<32) != 2 || first < 1<<32 || len(page.Changes) != 1 || page.Changes[0].RunID != "new" {
				t.Errorf("%s: %+v", where, page)
			}
		})
	}
	if len(firsts) != 2 {
		t.Errorf("two restores of one backup begin at %v", firsts)
	}
}

// A reader of a thread has a cursor from a cluster that is lost. In the restored cluster, it gets an error or all new runs. A
// cursor from before the backup always works.
func TestCursorSkipsNoRunAfterRestore(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	ctx := context.Background()
	rapid.Check(t, func(t *rapid.T) {
		lost, restored := openCurrent(t), openCurrent(t)
		defer lost.close(t)
		defer restored.close(t)
		records := func(m *machine, after event.ThreadCursor) []event.ThreadRecord {
			return must(m.ThreadRecords(ctx, "t", after, 1000, 1<<20)).Records
		}
		// write ends the open run and adds others. It returns all cursors that a reader can then have.
		write := func(name string, leavesOpen bool, machines ...*machine) (cursors []event.ThreadCursor) {
			commands := []command.Command{batch(t, "open", append(slices.Repeat([]string{custom(1)}, rapid.IntRange(0, 2).Draw(t, "events")), finished)...)}
			for n, deleted := range rapid.SliceOfN(rapid.Bool(), 0, 4).Draw(t, "deleted") {
				id := event.RunID(fmt.Sprint(name, n))
				if commands = append(commands, batch(t, id, inThread(id), finished)); deleted {
					commands = append(commands, command.DeleteRun{Run: id})
				}
			}
			if leavesOpen {
				commands = append(commands, batch(t, "open", inThread("open")))
			}
			for _, m := range machines {
				m.do(t, commands...)
			}
			for _, r := range records(machines[0], event.ThreadCursor{}) {
				cursors = append(cursors, r.Cursor)
			}
			return append(cursors, must(machines[0].ThreadEnd(ctx, "t")))
		}
		kept := write("kept", rapid.Bool().Draw(t, "open"), lost, restored)
		if rapid.Bool().Draw(t, "the lost cluster is a restore, too") {
			lost.beginRestoredAt(t, nextYear+event.Time(rapid.IntRange(1, 5).Draw(t, "later")))
		}
		gone := write("lost", false, lost)
		restored.beginRestoredAt(t, nextYear)
		own := write("new", false, restored)
		has := func(at event.ThreadCursor) bool { return must(restored.ThreadHas(ctx, "t", at, own[len(own)-1])) }
		isOld := func(r event.ThreadRecord) bool { return r.Run[0] != 'n' }
		all := records(restored, event.ThreadCursor{})
		for _, at := range slices.Concat(kept, own) {
			later := slices.DeleteFunc(slices.Clone(all), func(r event.ThreadRecord) bool { return read.CompareCursors(r.Cursor, at) <= 0 })
			if got := records(restored, at); !has(at) || len(got) != len(later) {
				t.Fatalf("%s: accepted: %t, %d events, want %d", at, has(at), len(got), len(later))
			}
		}
		want := len(slices.DeleteFunc(all, isOld))
		for _, at := range slices.Concat(kept, gone) {
			if got := len(slices.DeleteFunc(records(restored, at), isOld)); has(at) && got != want {
				t.Fatalf("%s is accepted, and gives %d of %d new events", at, got, want)
			}
		}
	})
}

func TestStepRecordsAfterAPurgeAndARestore(t *testing.T) {
	t.Parallel()
	m := openCurrent(t)
	defer m.close(t)
	m.do(t, batch(t, "old", inThread("old"), finished), command.PatchRun{Run: "old", Retain: &command.RetainPatch{Ms: new(int64)}})
	if r := m.do(t, command.PurgeRun{Run: "old"})[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
	m.beginRestoredAt(t, nextYear)
	m.do(t, batch(t, "new", inThread("new"), `{"type":"RAW","source":"runlog.record","event":{}}`))
	if page, _, err := m.ThreadStepRecords(t.Context(), "t", event.ThreadCursor{}, 10, 1<<20); err != nil || len(page.Records) != 1 {
		t.Errorf("%+v, %v", page, err)
	}
}

// Each cluster is restored from a backup of any earlier one. Its epochs and wakes are above all that were ever given out.
func TestRestoreGivesNoNumberTwice(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const day = 24 * 60 * 60 * 1000
	setUp := []command.Command{
		command.CreateRun{Run: "held", Thread: "a", Holder: "h", LeaseMs: 1000},
		command.CreateRun{Run: "waiting", Thread: "b", Started: new(ev(t, started))},
		&command.Subscribe{ID: "s", Config: command.SubscriptionConfig{Type: command.SubscriptionPullWake, Pattern: "*", WakeStream: "w/w", LeaseMs: 1000}},
		&command.CreateStream{Name: "work", ContentType: "text/plain", Messages: [][]byte{[]byte("x")}},
	}
	rapid.Check(t, func(t *rapid.T) {
		level, now := rapid.SampledFrom([]event.Level{command.LevelRetention, event.LevelCurrent}).Draw(t, "level"), nextYear
		backups := [][]command.Entry{{{Time: now, Commands: []command.Command{command.RaiseLevel{Level: level}}}, {Time: now, Commands: setUp}}}
		highest := map[event.RunID]uint64{}
		rises := func(what event.RunID, n uint64) {
			if n <= highest[what] || n >= 1<<53 {
				t.Fatalf("%s gets %d after %d", what, n, highest[what])
			}
			highest[what] = n
		}
		for cluster := range 4 {
			m, log := open(t, ""), backups[rapid.IntRange(0, len(backups)-1).Draw(t, "backup")]
			defer m.close(t)
			for _, e := range log {
				m.doAt(e.Time, e.Commands...)
			}
			do := func(commands ...command.Command) command.Result {
				log = append(slices.Clip(log), command.Entry{Time: now, Commands: commands})
				backups = append(backups, log)
				return m.doAt(now, commands...)[0]
			}
			if now += event.Time(rapid.Int64Range(300_000, 3000*day).Draw(t, "later")); cluster > 0 {
				do(command.RaiseLevel{Level: command.LevelLifetimes}, command.Refound{ClusterID: "restored"}, command.LeaderStart{Term: 2})
			}
			for range 2 {
				for _, id := range []event.RunID{"held", "waiting"} {
					was := must(m.RunHead(context.Background(), id)).Epoch
					got := do(command.AcquireLease{Run: id, Holder: "h", LeaseMs: 1000}).Run.Epoch
					if rises(id, uint64(got)); got.Leases() != was.Leases()+1 {
						t.Fatalf("%s: %d after %d is more than one takeover", id, got, was)
					}
				}
				rises("the lock", uint64(do(command.AcquireLock{Name: "l", Holder: "h", LeaseMs: 1000}).LockEpoch))
				if s := do(command.ClaimWake{ID: "s", Worker: "w"}).Subscription; s != nil { // otherwise the backup has a claim
					rises("the wake", s.Generation)
					do(&command.AckWake{ID: "s", Generation: s.Generation, WakeID: s.WakeID, Done: true})
				}
			}
			if r := do(command.CreateRun{Run: event.RunID(fmt.Sprint("new", cluster)), Thread: "c", Holder: "h", LeaseMs: 1000}).Run; r.Epoch != 1 {
				t.Fatalf("a new run begins at %d", r.Epoch)
			}
		}
		if highest["the wake"] == 0 {
			t.Fatal("no wake was claimed")
		}
	})
}
