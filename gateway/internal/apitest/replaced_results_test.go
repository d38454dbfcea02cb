package apitest

import (
	"fmt"
	"strings"
	"testing"
)

// A tool that has run again in a later run has only its newer result, with the same message id or with another one.
func TestLaterRunReplacesAFailedResult(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, mark := range []string{"failed", "interrupted", "denied"} {
		for _, id := range []string{"c-result", "other"} {
			if mark == "denied" && id == "other" {
				continue // the tool history does not know denials
			}
			thread := mark + "-" + id
			h.play(thread, awaitingPayApproval+"b ok=1")
			h.append(thread+"b", toolResult("c", "OLD", mark), `{"type":"RUN_ERROR","message":"no"}`)
			h.play(thread, "d ok=1")
			h.append(thread+"d", fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":%q,"toolCallId":"c","content":"NEW"}`, id), finished())
			h.must(200, "POST", "/v1/runs/"+thread+"r/events", fmt.Sprintf( // a frontend sends the old result back
				`{"type":"RUN_STARTED","threadId":%q,"input":{"messages":[{"id":"c-result","role":"tool","toolCallId":"c","content":"OLD"}]}}`, thread)+finished())

			run, whole := "/v1/runs/"+thread+"r", "/v1/threads/"+thread
			for _, request := range [][2]string{
				{"GET", run + "/transcript?scope=branch"}, {"GET", run + "/transcript?scope=thread"}, {"GET", run + "/transcript?scope=thread&messages=5"},
				{"GET", run + "/tools?scope=thread"}, {"GET", whole + "/transcript"}, {"GET", whole + "/envelope"}, {"POST", whole + "/connect"},
			} {
				body := string(h.must(200, request[0], request[1], "").body)
				if strings.Count(body, "NEW") != 1 || strings.Contains(body, "OLD") || strings.Contains(body, `"`+mark+`":true`) {
					t.Errorf("%s: %s", request[1], body)
				}
			}
			if r := h.must(200, "GET", run+"/transcript?scope=branch&at=0", ""); strings.Contains(string(r.body), "OLD") {
				t.Errorf("before the run: %s", r)
			}
			if r := h.must(200, "GET", "/v1/runs/"+thread+"b/transcript?scope=branch", ""); !strings.Contains(string(r.body), "OLD") {
				t.Errorf("the earlier run has lost its result: %s", r)
			}
		}
	}
}
