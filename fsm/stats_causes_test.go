package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func failedRun(t *testing.T, id event.RunID, events ...string) []command.Command {
	return []command.Command{command.CreateRun{Run: id, Thread: event.ThreadID(id), Grammar: event.GrammarLenient}, batch(t, id, events...)}
}

func TestListsHaveErrorsWithoutTheArchive(t *testing.T) {
	t.Parallel()
	m, packs := indexing(t)
	long := strings.Repeat("x", 600)
	runError := `{"type":"RUN_ERROR","code":"quota","message":"` + long + `"}`
	m.do(t, command.RaiseLevel{Level: command.LevelOutcomes})
	m.do(t, failedRun(t, "old", runError)...)
	m.do(t, command.RaiseLevel{Level: event.LevelCurrent})
	m.do(t, failedRun(t, "new", runError)...)
	want := &event.RunError{Code: "quota", Message: long[:500] + "…"}
	check := func(when string, ofOld *event.RunError) {
		t.Helper()
		packs.reset(nil)
		runs, _, err := m.Runs(t.Context(), event.RunQuery{})
		if err == nil {
			err = m.AddErrors(t.Context(), runs)
		}
		if err != nil || packs.requests > 0 || fmt.Sprint(runs[0].Error, runs[1].Error) != fmt.Sprint(want, ofOld) {
			t.Errorf("%s: %+v after %d requests, %v", when, runs, packs.requests, err)
		}
	}
	check("with the events", want)
	m.archiveAll(t)
	check("before the index has the runs", nil)
	m.indexNow(t)
	check("with the index", want)
}

func TestCausesCountTheStepsOfToolsByTheirTool(t *testing.T) {
	t.Parallel()
	m, _ := indexing(t)
	for _, id := range []string{"a", "b"} {
		m.do(t, failedRun(t, event.RunID(id), `{"type":"TOOL_CALL_CHUNK","toolCallId":"`+id+`","toolCallName":"refund","delta":"{}"}`,
			`{"type":"RAW","source":"runlog.record","event":{"failure":{"name":"Error","message":"no"},"by":["tool:`+id+`#1"]}}`, failed)...)
	}
	stats, err := m.StatsBy(t.Context(), event.StatsQuery{By: event.ByCause}, allRuns, credential{allRuns, allRuns}.allows)
	if err != nil || fmt.Sprint(stats.Groups[0].Messages, stats.Groups[0].Steps) != "{[{no 2 false}] 0} {[{tool:refund 2 false}] 0}" {
		t.Errorf("%+v, %v", stats.Groups, err)
	}
}

// Very many different messages end a page, so that its counts stay exact in limited memory.
func TestManyMessagesEndAPage(t *testing.T) {
	t.Parallel()
	m, _ := indexing(t)
	m.searchSettings.ScanTime = time.Hour
	const since, batches, perBatch = 1_780_000_000_000, 5, 2000
	long := strings.Repeat("x", 490)
	for b := range batches {
		var commands []command.Command
		for n := range perBatch {
			text := fmt.Sprint(b, "-", n, long)
			if n < 3 {
				text = "frequent"
			}
			record := `{"type":"RAW","source":"runlog.record","event":{"failure":{"name":"E","message":"` + text + `"},"by":["` + text + `#1"]}}`
			commands = append(commands, failedRun(t, event.RunID(fmt.Sprint(b, "-", n)), record, failed)...)
		}
		m.doAt(event.Time(since+b), commands...)
	}
	q := event.StatsQuery{Since: new(event.Time(since)), By: event.ByCause}
	var sum event.Ranking
	pages := 0
	for isComplete := false; !isComplete; pages++ {
		page, err := m.StatsBy(t.Context(), q, allRuns, credential{allRuns, allRuns}.allows)
		if err != nil {
			t.Fatal(err)
		}
		sum, isComplete, q.Until = sum.Plus(page.Groups[0].Messages), page.Complete, &page.Since
	}
	if want := (event.RankedText{Text: "frequent", Runs: 3 * batches}); pages != 2 || sum.Top[0] != want || !sum.Top[1].AtLeast {
		t.Errorf("%d pages begin with %+v", pages, sum.Top[:2])
	}
}
