package apitest

import (
	"testing"

	"github.com/tidwall/gjson"
)

// A part of a projection has the same elements as the whole one.
func TestExtracts(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r", `{"type":"TEXT_MESSAGE_START","messageId":"a"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"a","delta":"x"}`, `{"type":"TEXT_MESSAGE_END","messageId":"a"}`,
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n","parentMessageId":"a"}`, `{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"{}"}`,
		`{"type":"TOOL_CALL_END","toolCallId":"c"}`, `{"type":"TOOL_CALL_RESULT","messageId":"t","toolCallId":"c","content":"long"}`)
	const call = `{"id":"a","role":"assistant","content":"x","toolCalls":[{"id":"c","type":"function","function":{"name":"n","arguments":"{}"}}]}`
	const result = `{"id":"t","role":"tool","content":"long","toolCallId":"c"}`
	for path, want := range map[string]string{
		"transcript?messages=1": `{"runId":"r","threadId":"r","offset":8,"messages":[` + result + `],"messagesOmitted":1}`,
		"transcript?messages=9": `{"runId":"r","threadId":"r","offset":8,"messages":[` + call + `,` + result + `],"messagesOmitted":0}`,
		"transcript?messages=0": `{"runId":"r","threadId":"r","offset":8,"messages":[],"messagesOmitted":2}`,
	} {
		if r := h.must(200, "GET", "/v1/runs/r/"+path, ""); string(r.body) != want {
			t.Errorf("%s:\n got %s\nwant %s", path, r.body, want)
		}
	}
	brief := h.must(200, "GET", "/v1/runs/r/tools?brief=true", "")
	call0 := gjson.GetBytes(brief.body, "toolCalls.0")
	if call0.Get("arguments").Str != "{}" || call0.Get("status").Str != "completed" || call0.Get("result").Exists() {
		t.Error(call0)
	}
	whole := h.must(200, "GET", "/v1/runs/r/tools", "")
	if whole.header.Get("ETag") == brief.header.Get("ETag") {
		t.Error("a part has the ETag of the whole")
	}
	h.problem(400, "bad_request", "GET", "/v1/runs/r/transcript?messages=-1", "")
	h.problem(400, "bad_request", "GET", "/v1/runs/r/tools?brief=1", "")
}

// A server-sent event can have its time and epoch, like a line.
func TestEnvelopeAsServerSentEvent(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	page := gjson.GetBytes(h.must(200, "GET", "/v1/runs/r/events", "").body, "events.0").Raw
	if f := h.sse("/v1/runs/r/events?envelope=true").event(); f.id != "0" || f.data != page {
		t.Errorf("got %+v, want %s", f, page)
	}
}
