package steptree

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestReplies(t *testing.T) {
	const args = `"{\"n\":12345678901234567890}"`
	const object = `{"n":12345678901234567890}`
	const message = `{"content":"Hi","tool_calls":[{"custom":{"name":"","input":""},"function":{"name":"pay","arguments":` + args + `}}]}`
	const output = `{"output":[{"type":"reasoning","content":[{"text":"hm"}]},{"type":"message","content":[{"text":"H"},{"text":"i"}]},{"type":"function_call","name":"pay","arguments":` + args + `}]}`
	const candidates = `{"candidates":[{"content":{"parts":[{"text":"hm","thought":true},{"text":"Hi"},{"functionCall":{"name":"pay","args":` + object + `}}]}}]}`
	for _, value := range []string{
		`{"format":"chat","body":{"choices":[{"message":` + message + `},{"message":{"content":"other"}}]}}`,
		`{"format":"chat","frames":[{"choices":[{"delta":` + message + `}]}]}`,
		`{"format":"responses","body":` + output + `}`,
		`{"format":"responses","frames":[{"response":` + output + `}]}`,
		`{"format":"anthropic","body":{"content":[{"type":"text","text":"Hi"},{"type":"tool_use","name":"pay","input":` + object + `}]}}`,
		`{"format":"anthropic","frames":[{"type":"message_start"},{"content_block":{"type":"text","text":""},"deltas":[{"text":"Hi"}]},` +
			`{"content_block":{"type":"tool_use","name":"pay","input":{}},"deltas":[{"partial_json":` + args + `}]}]}`,
		`{"format":"gemini","body":` + candidates + `}`,
		`{"format":"gemini","frames":[` + candidates + `]}`,
		output,
		`{"message":` + message + `}`,
		`{"parts":[{"type":"reasoning-delta","delta":"hm"},{"type":"text-delta","delta":"Hi"},{"type":"tool-call","toolName":"pay","input":` + args + `}]}`,
		`[{"type":"TEXT_MESSAGE_CONTENT","delta":"Hi"},{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"},{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":` + args + `}]`,
	} {
		got, _ := json.Marshal(treeOf(event.StatusCompleted, `{"begin":"model#1"}`, `{"step":"model#1","value":`+value+`}`).Steps[0].Answer)
		if want := `{"text":"Hi","calls":[{"name":"pay","arguments":` + args + `}]}`; string(got) != want {
			t.Errorf("%s: %s", value, got)
		}
	}
	for _, value := range []string{`null`, `"Hi"`, `[1,[2]]`, `{"output":"Hi","parts":{}}`, `{"format":"chat","body":[]}`} {
		if got := replyOf("model", []byte(value)); got != nil {
			t.Errorf("%s: %+v", value, got)
		}
	}
	if got := replyOf("search", []byte(output)); got != nil {
		t.Errorf("another step: %+v", got)
	}
}

func TestInstructions(t *testing.T) {
	tree := treeOf(event.StatusRunning,
		`{"begin":"model#1"}`, `{"told":"model#1","digest":"a","instructions":"Be brief.","tools":["pay"],"settings":{"seed":12345678901234567890}}`,
		"takeover", `{"begin":"model#2"}`, `{"told":"model#2","digest":"a"}`, `{"begin":"other#1"}`, `{"told":"none#1","digest":1}`)
	got, _ := json.Marshal([]any{tree.Steps[0].Told, tree.Steps[1].Told, tree.Steps[2].Told, tree.Told})
	if want := `["a","a","",{"a":{"instructions":"Be brief.","tools":["pay"],"settings":{"seed":12345678901234567890}}}]`; string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestInstructionsHaveALimit(t *testing.T) {
	records := []string{`{"begin":"model#1"}`}
	for i := range 12 {
		records = append(records, fmt.Sprintf(`{"told":"model#1","digest":"%d","instructions":%q}`, i, strings.Repeat("x", maxInstructionBytes)))
	}
	if instructions := treeOf(event.StatusRunning, records...).Told; len(instructions) != 7 || instructions["11"].Instructions == "" {
		t.Errorf("%d entries", len(instructions))
	}
}
