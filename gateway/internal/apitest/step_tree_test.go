package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

// records returns the body of an append with step records that have these contents.
func records(contents ...string) string {
	var body strings.Builder
	for _, content := range contents {
		body.WriteString(`{"type":"RAW","source":"runlog.record","event":` + content + "}\n")
	}
	return body.String()
}

func TestStepsOfARun(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := []string{"Authorization", "Bearer " + root.Text(), "Run-Epoch", "1"}
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`, as[:2]...)
	h.must(200, "POST", "/v1/runs/r/events", `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"}
{"type":"TOOL_CALL_END","toolCallId":"c"}
`+records(`{"begin":"tool:c#1"}`)+`{"type":"TOOL_CALL_RESULT","messageId":"c-result","toolCallId":"c","content":"paid \u00e4"}
`+records(`{"step":"tool:c#1","result":"text"}`, `{"begin":"model#1"}`), as...)

	tree := decodeResponse[event.StepTree](t, h.must(200, "GET", "/v1/runs/r/steps", "", as[:2]...))
	if len(tree.Steps) != 2 || tree.Tail != 7 {
		t.Fatalf("%+v", tree)
	}
	if tool := tree.Steps[0]; tool.ToolCallID != "c" || *tool.Result != "paid ä" || tool.Attempts[0].Host != "h" || tree.Steps[1].Status != event.StepRunning {
		t.Errorf("%+v", tree)
	}
	h.must(403, "GET", "/v1/runs/r/steps", "", "Authorization", "Bearer "+ticketOf(t, root, `[{"may":["read","create"],"prefix":""}]`))
	h.must(404, "GET", "/v1/runs/none/steps", "", as[:2]...)
}
