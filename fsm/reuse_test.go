package fsm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
)

// turnWithIDsAgain returns a turn of an agent whose provider restarts its call ids, and whose text continues in the
// same message.
func turnWithIDsAgain(n int) []string {
	return []string{
		`{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`,
		`{"type":"TOOL_CALL_START","toolCallId":"get_weather:0","toolCallName":"get_weather"}`,
		`{"type":"TOOL_CALL_END","toolCallId":"get_weather:0"}`,
		fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","toolCallId":"get_weather:0","messageId":"r%d","content":"%d"}`, n, n),
	}
}

// Ids can be used again from the entry after the one that raises the level. Until then, old and new nodes must decide
// the same.
func TestIDsAgainFromTheirLevelOn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.do(t, batch(t, "r", append([]string{`{"type":"RUN_STARTED"}`}, turnWithIDsAgain(1)...)...))
	again := func(n int) event.Refusal { return m.do(t, batch(t, "r", turnWithIDsAgain(n)...))[0].Refusal }
	if refusal := again(2); !errors.Is(refusal, event.ErrInvalidEvent) {
		t.Fatalf("at level 1: %v", refusal)
	}
	m.do(t, command.RaiseLevel{Level: command.LevelAgentStreams})
	for n := 2; n < 5; n++ {
		if refusal := again(n); refusal != nil {
			t.Fatalf("turn %d: %v", n, refusal)
		}
	}
	m.flushNow(t)
	m.close(t)

	m = open(t, dir) // a run that began under the old rule goes on after a restart, too
	defer m.close(t)
	if refusal := again(5); refusal != nil {
		t.Fatalf("after a restart: %v", refusal)
	}
	if res := m.do(t, batch(t, "r", turnWithIDsAgain(6)[4])); !errors.Is(res[0].Refusal, event.ErrInvalidEvent) {
		t.Fatalf("a second result: %v", res[0].Refusal)
	}
	if got := len(m.raws(t, "r", 0)); got != 1+5*5 {
		t.Errorf("%d events", got)
	}
}

// Agents raise a new interrupt with the id of a resumed one. Each interrupt gets its own decision.
func TestInterruptIDsAgain(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	const raises = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"approve","reason":"tool_call","toolCallId":"call_0"}]}}`
	resumes := func(payload string) string {
		return `{"type":"RUN_STARTED","threadId":"t","input":{"threadId":"t","runId":"x","messages":[],"resume":[{"interruptId":"approve","status":"resolved","payload":` + payload + `}]}}`
	}
	pending := func(by event.RunID) {
		t.Helper()
		v, err := m.Thread(context.Background(), "t", reads.ThreadQuery{})
		if err != nil || len(v.Interrupts) != 1 || v.Interrupts[0].Status != event.InterruptPending || v.Interrupts[0].RunID != by {
			t.Fatalf("%v, %+v", err, v.Interrupts)
		}
	}
	accepted := func(res []command.Result) {
		t.Helper()
		if res[0].Refusal != nil {
			t.Fatal(res[0].Refusal)
		}
	}
	accepted(m.do(t, batch(t, "r1", `{"type":"RUN_STARTED","threadId":"t"}`, raises)))
	pending("r1")
	accepted(m.do(t, batch(t, "r2", strings.Replace(resumes("1"), `"x"`, `"r2"`, 1), raises)))
	pending("r2")
	accepted(m.do(t, batch(t, "r3", strings.Replace(resumes("2"), `"x"`, `"r3"`, 1))))
	accepted(m.do(t, batch(t, "r3", `{"type":"RUN_ERROR","message":"gone"}`)))
	pending("r2") // the decision came to nothing
	accepted(m.do(t, batch(t, "r4", strings.Replace(resumes("3"), `"x"`, `"r4"`, 1), `{"type":"RUN_FINISHED"}`)))
	if res := m.do(t, batch(t, "r5", strings.Replace(resumes("4"), `"x"`, `"r5"`, 1))); !errors.Is(res[0].Refusal, event.ErrInterruptNotPending) {
		t.Fatalf("answered twice: %v", res[0].Refusal)
	}
}
