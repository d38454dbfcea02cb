package fsm

import (
	"errors"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// commandsOf builds the commands of a thread, by the name of each step.
func commandsOf(t *testing.T, steps ...string) (commands []command.Command) {
	child, approves := childrun.CallOf("k").Thread("t"), resumingStart("resolved", "q")
	held := func(run event.RunID, raws ...string) command.Command {
		a := batch(t, run, raws...)
		a.Epoch = new(event.Epoch(1))
		return a
	}
	calls := func(run event.RunID, first string) []command.Command {
		return []command.Command{
			command.CreateRun{Run: run, Thread: "t", Started: new(ev(t, first)), Holder: "h", LeaseMs: 1000},
			command.CreateRun{Run: event.RunID(child), Thread: child, Started: new(ev(t, started)), Caller: run, CallerEpoch: 1},
			batch(t, event.RunID(child), finished),
		}
	}
	for _, step := range steps {
		commands = append(commands, map[string][]command.Command{
			"asks":            {batch(t, "asker", inThread("asker"), interruptedEnd("q"))},
			"asks briefly":    {batch(t, "asker", inThread("asker"), raisesUntil("q", noon+1000))},
			"asks again":      {batch(t, "again", inThread("again"), interruptedEnd("q"))},
			"pays, fails":     {batch(t, "paid", approves, custom(1), failed)},
			"approves":        {batch(t, "second", approves)},
			"completes":       {batch(t, "second", finished)},
			"chats":           {batch(t, "chat", inThread("chat"), custom(1), finished)},
			"pays unasked":    {batch(t, "paid", inThread("paid"), `{"type":"TOOL_CALL_RESULT","messageId":"m","toolCallId":"c","content":"paid"}`, finished)},
			"begins":          {batch(t, "open", inThread("open"))},
			"fails":           {batch(t, "first", inThread("first"), failed)},
			"retry asks":      {command.CreateRun{Run: "asker", Thread: "t", Parent: "first", Retry: true, Started: new(ev(t, started))}, batch(t, "asker", interruptedEnd("q"))},
			"calls":           calls("caller", started),
			"approves, calls": calls("caller", approves),
			"caller ends":     {held("caller", finished)},
			"caller asks":     {held("caller", interruptedEnd("q"))},
			"answer asks":     {batch(t, "second", approves, interruptedEnd("next"))},
			"approves next":   {batch(t, "third", resumingStart("resolved", "next"))},
			"caller fails":    {held("caller", failed)},
		}[step]...)
	}
	return commands
}

func (m *machine) play(t *testing.T, steps ...string) {
	m.doAt(noon, command.RaiseLevel{Level: command.LevelChanges})
	for _, c := range commandsOf(t, steps...) {
		if r := m.do(t, c)[0]; r.Refusal != nil {
			t.Fatalf("%v: %T: %v", steps, c, r.Refusal)
		}
	}
}

// left returns the ended runs, the oldest first. It calls a child "child".
func (m *machine) left(t *testing.T) (ids []string) {
	runs, _, err := m.Runs(t.Context(), event.RunQuery{Ascending: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range runs {
		if r.CallerRunID != "" {
			r.RunID = "child"
		}
		if r.Ended && r.ThreadID != "other" {
			ids = append(ids, string(r.RunID))
		}
	}
	return ids
}

func TestRetentionKeepsWhatIsNeeded(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tooOld := command.SetRetention{MaxAgeMs: new(int64(60_000))}
	forever := command.PatchRun{Run: "caller", Retain: &command.RetainPatch{Ms: new(event.RetainForever)}}
	for _, c := range []struct {
		steps, kept []string
		then        command.Command
	}{
		{steps: []string{"asks", "pays, fails", "chats"}, kept: []string{"asker", "paid"}},
		{steps: []string{"asks", "pays, fails", "approves"}, kept: []string{"asker", "paid"}},
		{steps: []string{"asks", "pays, fails", "approves"}, kept: []string{"asker", "paid"}, then: tooOld},
		{steps: []string{"asks", "pays, fails", "approves", "completes"}},
		{steps: []string{"asks", "pays, fails"}, then: tooOld},
		{steps: []string{"asks briefly", "pays, fails"}},
		{steps: []string{"asks", "pays unasked", "chats"}, kept: []string{"asker", "paid"}},
		{steps: []string{"pays unasked", "asks"}, kept: []string{"asker"}},
		{steps: []string{"asks", "pays, fails", "asks again"}, kept: []string{"asker", "paid", "again"}},
		{steps: []string{"asks", "pays, fails", "chats", "asks again"}, kept: []string{"again"}},
		{steps: []string{"fails", "retry asks"}, kept: []string{"first", "asker"}},
		{steps: []string{"fails", "asks"}, kept: []string{"asker"}},
		{steps: []string{"calls"}, kept: []string{"child"}, then: tooOld},
		{steps: []string{"calls", "caller ends", "begins"}},
		{steps: []string{"calls", "caller asks", "answer asks"}, kept: []string{"caller", "child", "second"}},
		{steps: []string{"asks", "answer asks", "approves next"}, kept: []string{"asker", "second"}, then: tooOld},
		{steps: []string{"asks", "answer asks"}, then: tooOld},
		{steps: []string{"calls", "caller fails"}},
		{steps: []string{"calls", "caller fails"}, kept: []string{"caller", "child"}, then: forever},
		{steps: []string{"calls", "caller fails", "chats"}, kept: []string{"caller"}, then: forever},
		{steps: []string{"asks", "approves, calls", "caller fails", "chats"}, kept: []string{"asker", "caller", "child"}},
	} {
		m := open(t, "")
		m.play(t, c.steps...)
		m.doAt(noon+anHour, keepRuns(1), batch(t, "newest", `{"type":"RUN_STARTED","threadId":"other"}`, finished))
		if c.then != nil {
			m.do(t, c.then)
		}
		for range 3 { // one purge can free another run
			m.flusher.ended.Moved.Store(true)
			m.purgeDue(t)
		}
		if got := m.left(t); !slices.Equal(got, c.kept) {
			t.Errorf("%q, then %T: %v are left, want %v", c.steps, c.then, got, c.kept)
		}
		m.close(t)
	}
}

func TestDeletingEvidenceCancelsItsInterrupt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		steps   []string
		deleted event.RunID
		refusal error // of the deletion
		want    error
	}{
		{[]string{"asks", "pays, fails"}, "paid", nil, event.ErrInterruptNotPending},
		{[]string{"asks", "pays, fails", "asks again"}, "paid", nil, event.ErrInterruptNotPending},
		{[]string{"asks", "pays, fails", "asks again"}, "asker", nil, event.ErrInterruptNotPending},
		{[]string{"asks", "pays, fails", "chats"}, "chat", nil, nil},
		{[]string{"fails", "asks"}, "first", nil, nil},
		{[]string{"asks", "pays, fails", "approves"}, "paid", event.ErrRunActive, event.ErrInterruptNotPending},
		{[]string{"asks", "pays, fails", "approves"}, "asker", event.ErrRunActive, event.ErrInterruptNotPending},
		{[]string{"asks", "approves"}, "asker", nil, event.ErrInterruptNotPending},
	} {
		m := open(t, "")
		m.play(t, c.steps...)
		results := m.do(t, command.DeleteRun{Run: c.deleted}, batch(t, "last", resumingStart("resolved", "q")))
		if !errors.Is(results[0].Refusal, c.refusal) || !errors.Is(results[1].Refusal, c.want) {
			t.Errorf("%q: deleting %s gets %v, and an answer %v", c.steps, c.deleted, results[0].Refusal, results[1].Refusal)
		}
		m.close(t)
	}
}
