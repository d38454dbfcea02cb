package apitest

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

// modelRound is a step of a model that calls the tool c, and that tool.
func modelRound(n int, text string) string {
	return records(fmt.Sprintf(`{"begin":"model#%d"}`, n)) + said(text, text) +
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"look","parentMessageId":"` + text + `"}{"type":"TOOL_CALL_END","toolCallId":"c"}` +
		records(fmt.Sprintf(`{"step":"model#%d","value":1}`, n), fmt.Sprintf(`{"begin":"tool:c#%d"}`, n)) +
		`{"type":"TOOL_CALL_RESULT","messageId":"c-result","toolCallId":"c","content":"saw ` + text + `"}` +
		records(fmt.Sprintf(`{"step":"tool:c#%d","result":"text"}`, n))
}

func TestRetryFromAStepWithReusedIDs(t *testing.T) {
	t.Parallel()
	h := start(t)
	run := "a"
	goBack := func(from, conversation, calls string) {
		t.Helper()
		run = string(decodeResponse[event.Run](t, h.must(201, "POST", "/v1/runs/"+run+"/retry", `{"force":true,"from":"`+from+`"}`)).RunID)
		h.claim("")
		h.has(h.get("/v1/threads/t"), "messages.#.content", conversation)
		h.has(h.get("/v1/runs/"+run+"/tools?scope=branch"), "toolCalls.#", calls)
	}
	h.enqueue(run, "t", "")
	h.claim("")
	h.end(run, modelRound(1, "one")+modelRound(2, "two")+modelRound(3, "three")+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", `{"from":"model#3"}`),
		"reason", `"later_step"`, "step", `"tool:c#3"`, "again.names", `["model#3","tool:c#3"]`)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", `{"from":"tool:c#2"}`), "reason", `"cannot_undo"`)

	goBack("model#2", `["hi","one","saw one"]`, "1")
	h.end(run, modelRound(2, "again")+agentFailed)
	h.has(h.get("/v1/threads/t"), "messages.#.content", `["hi","one","saw one","again","saw again"]`)
	goBack("model#1", `["hi"]`, "0")
	h.has(h.get("/v1/runs/"+run+"/records?earlier=true&retried=true"), "retriedCalls", "[]", "retriedResults", "[]")
	h.end(run, modelRound(1, "last")+finished())
	h.has(h.get("/v1/threads/t"), "messages.#.content", `["hi","last","saw last"]`)
}

func TestSecondRetryFromAStep(t *testing.T) {
	t.Parallel()
	h := start(t)
	for run, first := range map[string]string{"plain": `{"from":null}`, "cut": `{"from":"model#2","force":true}`} {
		path := "/v1/runs/" + run + "/retry"
		h.must(201, "POST", "/v1/runs", `{"runId":"`+run+`"}`)
		h.append(run, modelRound(1, "one"), modelRound(2, "two"), agentFailed)
		h.must(201, "POST", path, first)
		h.must(200, "POST", path, first)
		h.must(200, "POST", path, "")
		for _, other := range []string{"model#1", "none"} {
			h.has(h.problem(409, "not_retryable", "POST", path, `{"from":"`+other+`"}`), "reason", `"thread_moved_on"`)
		}
		h.problem(400, "bad_request", "POST", path, `{"from":""}`)
		h.problem(400, "bad_request", "POST", path, `{"from":1}`)
	}
}

func TestRetryGoesNotBackOverAChild(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"`+event.StepKey("a", "call#1")+`","agent":"child"}]}`)
	h.end("a", modelRound(1, "one")+records(`{"begin":"call#1"}`, `{"begin":"mail#1","once":true}`, `{"begin":"check#1"}`)+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", `{"from":"model#1"}`), "reason", `"cannot_undo"`, "step", `"call#1"`)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", `{"from":"mail#1"}`), "reason", `"later_step"`)
	h.must(201, "POST", "/v1/runs/a/retry", `{"from":"check#1"}`)
}

func TestRetryFromAStepNeedsWrite(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.must(200, "POST", "/v1/runs/acme:r/events", userMessageIn("u", `"Q"`)+records(`{"begin":"model#1"}`)+agentFailed, bearer(root.Text())...)
	retry := func(want int, verbs string) {
		t.Helper()
		h.must(want, "POST", "/v1/runs/acme:r/retry", `{"from":"model#1"}`, bearer(ticketOf(t, root, `[{"may":[`+verbs+`],"prefix":"acme:"}]`))...)
	}
	retry(403, `"read","create"`)
	retry(201, `"read","create","write"`)
}
