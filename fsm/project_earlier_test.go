package fsm

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

// answering returns the RUN_STARTED of a run in the thread t that approves a question.
func answering(question string) string {
	return fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"t","input":{"resume":[{"interruptId":%q,"status":"resolved"}]}}`, question)
}

func (m *machine) mustAppend(t tb, id event.RunID, events ...string) {
	t.Helper()
	if r := m.do(t, batch(t, id, events...))[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
}

// addQuestion adds a run that makes the call c and asks about it.
func (m *machine) addQuestion(t tb, question string) {
	t.Helper()
	m.mustAppend(t, event.RunID("asks-"+question), `{"type":"RUN_STARTED","threadId":"t"}`, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`,
		fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"reason":"tool_call","toolCallId":"c"}]}}`, question))
}

var paysAndFails = []string{
	`{"type":"RAW","source":"runlog.record","event":{"begin":"tool:c#1"}}`,
	`{"type":"TOOL_CALL_RESULT","messageId":"c-result","toolCallId":"c","content":"paid"}`,
	`{"type":"RAW","source":"runlog.record","event":{"step":"tool:c#1","result":"text"}}`,
	`{"type":"RUN_ERROR","message":"no"}`,
}

// addApprovals adds n questions. Each is approved twice, because the first run with the answer fails.
func (m *machine) addApprovals(t tb, n int) {
	for i := range n {
		question := fmt.Sprint("q", i)
		m.addQuestion(t, question)
		m.mustAppend(t, event.RunID("fails-"+question), append([]string{answering(question)}, paysAndFails...)...)
		m.mustAppend(t, event.RunID("ends-"+question), answering(question), `{"type":"RUN_FINISHED"}`)
	}
}

func TestEarlierStepsOfArchivedRuns(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	m.addApprovals(t, 3)
	m.addQuestion(t, "last")
	m.archiveAll(t)
	m.mustAppend(t, "b", answering("last"))
	packs.reset(nil)
	if found, err := m.EarlierSteps(t.Context(), "b"); err != nil || len(found.Steps) > 0 || packs.requests > 0 {
		t.Errorf("an ordinary approval: %+v, %d requests to the archive, %v", found, packs.requests, err)
	}
	m.mustAppend(t, "b", paysAndFails...)
	m.archiveAll(t)
	m.mustAppend(t, "r", answering("last"))
	found, err := m.EarlierSteps(t.Context(), "r")
	if err != nil || len(found.Steps) != 1 {
		t.Fatalf("%+v, %v", found, err)
	}
	if s := found.Steps[0]; s.RunID != "b" || s.ToolCallID != "c--r10" || !s.Answered || len(s.Records) != 2 || string(s.Records[1].Events[0]) != paysAndFails[1] {
		t.Errorf("%+v", s)
	}
}
