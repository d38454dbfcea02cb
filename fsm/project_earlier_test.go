package fsm

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

// approving returns the RUN_STARTED of a run in the thread t that approves an interrupt.
func approving(interruptID string) string {
	return fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"t","input":{"resume":[{"interruptId":%q,"status":"resolved"}]}}`, interruptID)
}

func (m *machine) mustAppend(t tb, id event.RunID, events ...string) {
	t.Helper()
	if r := m.do(t, batch(t, id, events...))[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
}

// addInterrupt adds a run that makes the call c and raises an interrupt for it.
func (m *machine) addInterrupt(t tb, interruptID string) {
	t.Helper()
	m.mustAppend(t, event.RunID("asks-"+interruptID), `{"type":"RUN_STARTED","threadId":"t"}`, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`,
		fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"reason":"tool_call","toolCallId":"c"}]}}`, interruptID))
}

var paysAndFails = []string{
	`{"type":"RAW","source":"runlog.record","event":{"begin":"tool:c#1"}}`,
	`{"type":"TOOL_CALL_RESULT","messageId":"c-result","toolCallId":"c","content":"paid"}`,
	`{"type":"RAW","source":"runlog.record","event":{"step":"tool:c#1","result":"text"}}`,
	`{"type":"RUN_ERROR","message":"no"}`,
}

// addApprovals adds n interrupts. Each is approved twice, because the first run with the decision fails.
func (m *machine) addApprovals(t tb, n int) {
	for i := range n {
		interruptID := fmt.Sprint("q", i)
		m.addInterrupt(t, interruptID)
		m.mustAppend(t, event.RunID("fails-"+interruptID), append([]string{approving(interruptID)}, paysAndFails...)...)
		m.mustAppend(t, event.RunID("ends-"+interruptID), approving(interruptID), `{"type":"RUN_FINISHED"}`)
	}
}

func TestEarlierStepsOfArchivedRuns(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	m.addApprovals(t, 3)
	m.addInterrupt(t, "last")
	m.archiveAll(t)
	m.mustAppend(t, "b", approving("last"))
	packs.reset(nil)
	if found, err := m.EarlierSteps(t.Context(), "b"); err != nil || len(found.Steps) > 0 || packs.requests > 0 {
		t.Errorf("an ordinary approval: %+v, %d requests to the archive, %v", found, packs.requests, err)
	}
	m.mustAppend(t, "b", paysAndFails...)
	m.archiveAll(t)
	m.mustAppend(t, "r", approving("last"))
	found, err := m.EarlierSteps(t.Context(), "r")
	if err != nil || len(found.Steps) != 1 {
		t.Fatalf("%+v, %v", found, err)
	}
	if s := found.Steps[0]; s.RunID != "b" || s.ToolCallID != "c--r10" || !s.Answered || len(s.Records) != 2 || string(s.Records[1].Events[0]) != paysAndFails[1] {
		t.Errorf("%+v", s)
	}
}
