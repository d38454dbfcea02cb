package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// chatTurn returns a whole run of the thread t, whose step record names a run as needed.
func chatTurn(t *testing.T, run, needs event.RunID) command.Command {
	record := fmt.Sprintf(`{"type":"RAW","source":"runlog.record","event":{"step":"s#1","value":1,"needsRun":%q}}`, needs)
	return batch(t, run, inThread(run), record, finished)
}

// longChat writes five turns, one each hour. a and d have a whole state. Runs are kept for ten hours.
func longChat(t *testing.T, level event.Level) *machine {
	m := open(t, "")
	t.Cleanup(func() { m.close(t) })
	m.doAt(noon, command.RaiseLevel{Level: level}, command.SetRetention{MaxAgeMs: new(int64(10 * anHour))})
	for i, turn := range [][2]event.RunID{{"a", ""}, {"b", "a"}, {"c", "a"}, {"d", ""}, {"e", "d"}} {
		m.doAt(noon+event.Time(i)*anHour, chatTurn(t, turn[0], turn[1]))
	}
	return m
}

// wantAfterPurge lets the time pass until some hours after noon, and compares the ended runs.
func (m *machine) wantAfterPurge(t *testing.T, hours event.Time, want ...string) {
	t.Helper()
	m.doAt(noon+hours*anHour, batch(t, event.RunID(fmt.Sprint("at", hours)), `{"type":"RUN_STARTED","threadId":"other"}`, finished))
	m.flusher.ended.Moved.Store(true)
	m.purgeDue(t)
	if got := m.left(t); !slices.Equal(got, want) {
		t.Errorf("after %d hours, %v are left, want %v", hours, got, want)
	}
}

func TestRetentionKeepsTheRunsThatALaterOneNeeds(t *testing.T) {
	t.Parallel()
	m := longChat(t, command.LevelSafeDefaults)
	m.wantAfterPurge(t, 11, "a", "b", "c", "d", "e")
	page, _, err := m.ThreadStepRecords(t.Context(), "t", event.ThreadCursor{}, 100, 1<<20)
	if err != nil || !slices.Equal(page.Overdue, []event.RunID{"a", "b"}) {
		t.Errorf("%v are overdue: %v", page.Overdue, err)
	}
	m.wantAfterPurge(t, 13, "d", "e")
	m.wantAfterPurge(t, 14)
}

func TestARunThatHasJustBegunKeepsWhatItWillNeed(t *testing.T) {
	t.Parallel()
	m := longChat(t, command.LevelSafeDefaults)
	m.do(t, batch(t, "f", inThread("f")))
	m.wantAfterPurge(t, 20, "d", "e")
}

func TestADeletionDoesNotWaitForDependents(t *testing.T) {
	t.Parallel()
	m := longChat(t, command.LevelSafeDefaults)
	m.do(t, chatTurn(t, "f", "d"), command.PatchRun{Run: "e", Retain: &command.RetainPatch{Ms: new(event.RetainForever)}})
	for _, r := range m.do(t, command.DeleteRun{Run: "a"}, command.DeleteRun{Run: "f"}) {
		if r.Refusal != nil {
			t.Error(r.Refusal)
		}
	}
	m.wantAfterPurge(t, 20, "d", "e")
}

func TestNeedsCountOnlyForEarlierRunsOfTheThread(t *testing.T) {
	t.Parallel()
	m := longChat(t, command.LevelSafeDefaults)
	m.do(t, batch(t, "foreign", `{"type":"RUN_STARTED","threadId":"other"}`, finished))
	m.doAt(noon+9*anHour, chatTurn(t, "f", "foreign"), chatTurn(t, "g", "g"), chatTurn(t, "h", "unknown"))
	m.wantAfterPurge(t, 15, "f", "g", "h")
}

func TestNeedsDoNotCountBelowTheirLevel(t *testing.T) {
	t.Parallel()
	longChat(t, command.LevelSafeDefaults-1).wantAfterPurge(t, 11, "c", "d", "e")
}
