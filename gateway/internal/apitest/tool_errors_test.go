package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

// failedCall returns the events of a call whose result hides its error, and then the record.
func failedCall(id, record string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":%[1]q,"toolCallName":"orders"}
{"type":"TOOL_CALL_END","toolCallId":%[1]q}
{"type":"TOOL_CALL_RESULT","messageId":"%[1]s-result","toolCallId":%[1]q,"content":"The tool failed.","metadata":{"failed":true}}
`, id) + records(record)
}

// twoFailedTurns writes two turns that use one call id, and begins a third.
func (h *harness) twoFailedTurns(as ...string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/acme:r1/events", userMessageIn("u1", `"Q"`)+failedCall("c", `{"step":"tool:c#1","error":"SECRET-1"}`)+finished(), as...)
	h.must(200, "POST", "/v1/runs/acme:r2/events",
		userMessageIn("u2", `"Q"`)+failedCall("c", `{"step":"tool:c#1","value":1,"toolError":"SECRET-2"}`)+failedCall("d", `{"begin":"next#1"}`)+finished(), as...)
	h.must(200, "POST", "/v1/runs/acme:r3/events", userMessageIn("u3", `"Q"`), as...)
}

func TestHostsGetTheOriginalErrorsOfTools(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.twoFailedTurns()
	h.has(h.get("/v1/runs/acme:r1/tool-errors"), "errors", `{"c":"SECRET-1"}`)
	h.has(h.get("/v1/runs/acme:r3/tool-errors"), "errors", `{"c":"SECRET-1","c--r2":"SECRET-2"}`)
	h.mentions(h.get(promptPath+"acme:r3&toolErrors=true"), `"tool_call_id":"c--r2","content":"SECRET-2"`, `"tool_call_id":"d","content":"The tool failed."`)
	for _, format := range []string{"openai", "responses", "anthropic", "gemini"} {
		h.mentions(h.get(promptPath+"acme:r3&toolErrors=true&format="+format), "SECRET-1", "SECRET-2")
	}
	// These come last, because they share the cached transcript with the prompts.
	for _, path := range []string{promptPath + "acme:r3", "/v1/threads/acme:t", "/v1/runs/acme:r3/transcript?scope=branch&at=1", "/v1/threads/acme:t/envelope"} {
		if r := h.get(path); strings.Contains(string(r.body), "SECRET") || !strings.Contains(string(r.body), event.ToolFailedText) {
			t.Errorf("%s: %s", path, r)
		}
	}
}

func TestALaterResultHasItsOriginalError(t *testing.T) {
	t.Parallel()
	h := start(t)
	call, result, _ := strings.Cut(failedCall("c", `{"step":"tool:c#1","error":"SECRET"}`), `{"type":"TOOL_CALL_RESULT"`)
	h.must(200, "POST", "/v1/runs/acme:r1/events", userMessageIn("u1", `"Q"`)+call+finished())
	h.must(200, "POST", "/v1/runs/acme:r2/events", userMessageIn("u2", `"Q"`)+`{"type":"TOOL_CALL_RESULT"`+result)
	h.mentions(h.get(promptPath+"acme:r2&toolErrors=true&resultsAt=3"), "SECRET")
	if r := h.get(promptPath + "acme:r2&toolErrors=true"); strings.Contains(string(r.body), "SECRET") {
		t.Errorf("the prompt has changed while its run works: %s", r)
	}
}

func TestOriginalErrorsCountForTheSizeOfAPrompt(t *testing.T) {
	t.Parallel()
	h := start(t)
	long := fmt.Sprintf(`{"step":"tool:c#1","error":%q}`, strings.Repeat("x", 5000))
	h.must(200, "POST", "/v1/runs/acme:r1/events", userMessageIn("u1", `"Q"`)+failedCall("c", long)+finished())
	h.must(200, "POST", "/v1/runs/acme:r2/events", userMessageIn("u2", `"Q"`))
	if r := h.get(promptPath + "acme:r2&toolErrors=true&maxChars=2000"); len(r.body) > 3000 {
		t.Errorf("the prompt has %d bytes", len(r.body))
	}
}

func TestOriginalErrorsNeedWrite(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.twoFailedTurns(bearer(root.Text())...)
	for grant, want := range map[string]struct{ status, secrets int }{
		`{"may":["write"],"thread":"acme:t"}`:                                 {200, 2},
		`{"may":["write"],"run":"acme:r3"}`:                                   {200, 0},
		`{"may":["write"],"run":"acme:r3"},{"may":["write"],"run":"acme:r1"}`: {200, 1},
		`{"may":["create","delete"],"prefix":"acme:"}`:                        {403, 0},
	} {
		as := bearer(ticketOf(t, root, `[{"may":["read"],"thread":"acme:t"},`+grant+`]`))
		for path, status := range map[string]int{"/v1/runs/acme:r3/tool-errors": want.status, promptPath + "acme:r3&toolErrors=true": 200} {
			if r := h.must(status, "GET", path, "", as...); strings.Count(string(r.body), "SECRET") != want.secrets {
				t.Errorf("%s with %s: %s", path, grant, r)
			}
		}
	}
}

func TestAContinuedToolWithoutAResultHidesItsError(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.play("t", awaitingPayApproval+"b <a ok=1 +@c")
	h.append("tb", records(`{"step":"tool:c#1","error":"SECRET"}`), agentFailed)
	h.play("t", "r <a ok=no")
	if got, want := describeSteps("t", h.earlierSteps("tr")), "b c result:The tool failed. +@c !@c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
