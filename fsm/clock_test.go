package fsm

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// doAt applies commands as the next entry, at that log time.
func (m *machine) doAt(now event.Time, commands ...command.Command) []command.Result {
	entry := command.AppendEntry(nil, command.Entry{Time: now, Commands: commands})
	return m.Apply(&raft.Log{Index: m.Applied() + 1, Term: 1, Type: raft.LogCommand, Data: entry}).([]command.Result)
}

func raisesUntil(id string, expires event.Time) string {
	return fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"reason":"r","expiresAt":%q}]}}`,
		id, time.UnixMilli(int64(expires)).UTC().Format(time.RFC3339))
}

// noon is far from the clock of the machine that runs the test.
const noon event.Time = 1_000_000_000_000

func TestStartTimesAreConverted(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	m.doAt(noon+anHour, command.RaiseLevel{Level: command.LevelEndings}, command.SetClock{AheadMs: anHour})
	for name, c := range map[string]struct{ startAt, sentAt, waits event.Time }{
		"an unknown clock":       {noon + 7000, 0, 7000},
		"a slow request":         {noon + 7000, noon - 500, 7000},
		"a clock that is behind": {noon - anHour + 7000, noon - anHour, 7000},
		"a clock that is ahead":  {noon + anHour + 7000, noon + anHour, anHour + 7000},
	} {
		id := event.RunID(fmt.Sprint("r", m.Applied()))
		run := m.doAt(0, command.CreateRun{Run: id, Thread: "t", Started: new(ev(t, started)), StartAt: c.startAt, SentAt: c.sentAt})[0].Run
		if want := (event.Wait{For: event.WaitTime, Until: run.StartedAt + c.waits}); *run.Wait != want {
			t.Errorf("%s: waits for %+v, want %+v", name, run.Wait, want)
		}
	}
}

// The interrupt is raised with right clocks. Then they are an hour ahead for a moment.
func TestInterruptsExpireByTheTimeOfDay(t *testing.T) {
	t.Parallel()
	everywhere(t, func(m *machine) {
		m.doAt(noon, command.RaiseLevel{Level: command.LevelEndings},
			batch(t, "long", inThread("long"), raisesUntil("long", noon+600_000)), batch(t, "short", inThread("short"), raisesUntil("short", noon+1000)))
		m.doAt(noon+anHour, command.LeaderStart{Term: 2})
		m.doAt(noon+anHour+1000, command.SetClock{AheadMs: anHour})
		if refusal := m.doAt(0, batch(t, "late", resumingStart("resolved", "short")))[0].Refusal; !errors.Is(refusal, event.ErrInterruptNotPending) {
			t.Errorf("a late answer gets %v", refusal)
		}
		if refusal := m.doAt(0, batch(t, "in time", resumingStart("resolved", "long"), failed))[0].Refusal; refusal != nil {
			t.Errorf("an answer in time gets %v", refusal)
		}
	}, func(m *machine, where string) {
		pending, _, err := m.Interrupts(t.Context(), event.InterruptQuery{}, func(event.ThreadID) bool { return true })
		if err != nil || len(pending) != 1 || pending[0].InterruptID != "long" {
			t.Errorf("%s: pending are %+v, %v", where, pending, err)
		}
	})
}
