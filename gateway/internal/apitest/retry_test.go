package apitest

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

const agentFailed = `{"type":"RUN_ERROR","message":"The agent failed."}`

// retry retries a run, and returns the id of the new one as a part of a path.
func (h *harness) retry(run string, headers ...string) string {
	h.t.Helper()
	return url.PathEscape(string(decodeResponse[event.Run](h.t, h.must(201, "POST", "/v1/runs/"+run+"/retry", "", headers...)).RunID))
}

func TestRetryContinuesALostRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("acme:a", "acme:t", `,"agent":"n","limit":{"key":"k","max":1},"metadata":{"user":7},"retainMs":-1`)
	h.claim(`,"agent":"n"`)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/acme:a/retry", ""), "reason", `"status"`)
	h.end("acme:a", records(`{"begin":"model#1"}`)+`{"type":"TEXT_MESSAGE_CHUNK","messageId":"whole","delta":"I pay"}
{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay","parentMessageId":"whole"}
{"type":"TOOL_CALL_END","toolCallId":"c"}
`+records(`{"step":"model#1","value":1,"usage":[{"model":"m","inputTokens":900,"outputTokens":100,"cachedInputTokens":50}]}`, `{"begin":"tool:c#1"}`)+
		`{"type":"TEXT_MESSAGE_START","messageId":"half"}
{"type":"TEXT_MESSAGE_CONTENT","messageId":"half","delta":"Pay"}
{"type":"TOOL_CALL_START","toolCallId":"open","toolCallName":"mail"}`)
	h.node.skip(1e9)
	h.node.expire("acme:a")
	const usage = `[{"provider":"","model":"m","inputTokens":900,"outputTokens":100,"cachedInputTokens":50}]`
	h.has(h.get("/v1/runs/acme:a"), "status", `"lost"`, "usage", usage)
	h.has(h.get("/v1/runs?summary=true"), "runs.0.summary.cachedInputTokens", "50")

	id := h.retry("acme:a")
	h.has(h.must(200, "POST", "/v1/runs/acme:a/retry", ""), "runId", `"`+id+`"`, "created", "false", "retryOf", `"acme:a"`, "agent", `"n"`,
		"limit.key", `"k"`, "metadata.user", "7", "retainMs", "-1")
	h.problem(409, "not_ready", "POST", "/v1/runs/"+id+"/lease", `{"holder":"old","agent":"n"}`)
	h.problem(409, "not_retryable", "GET", "/v1/runs/"+id+"/records?earlier=true", "")
	h.has(h.claim(`,"agent":"n"`), "runs.0.firstRunId", `"acme:a"`, "runs.0.messages.#.id", `["acme:a"]`, "runs.0.input.messages.#", "1", "runs.0.records", "")
	h.has(h.get("/v1/runs/"+id+"/records?earlier=true&retried=true"), "earlier", "[]", "retriedResults", "[]",
		"retried.#.event", `[{"begin":"model#1"},{"step":"model#1","value":1},{"begin":"tool:c#1"}]`)
	h.end(id, `{"type":"TOOL_CALL_RESULT","messageId":"c-result","toolCallId":"c","content":"paid"}
{"type":"TEXT_MESSAGE_CHUNK","messageId":"again","delta":"Paid"}`+"\n"+finished())
	h.has(h.get("/v1/threads/acme:t"), "messages.#.content", `["hi","I pay","paid","Paid"]`)
	h.has(h.get("/v1/runs/"+id+"/tools?scope=branch"), "toolCalls.#.status", `["completed"]`)
	h.has(h.get("/v1/stats?since=0"), "usage", usage)

	h.enqueue("acme:b", "acme:t", "")
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/acme:a/retry", ""), "reason", `"thread_moved_on"`)
}

func TestRetryOfARunWithoutSteps(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("text", "t", "")
	h.enqueue("skipped", "t", enqueue)
	h.must(202, "POST", "/v1/runs/skipped/cancel", "")
	h.enqueue("tools", "u", "")
	h.claim("")
	h.end("text", `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"Hel"}`+"\n"+agentFailed)
	h.end("tools", `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`+"\n"+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/tools/retry", ""), "reason", `"no_steps"`)
	second := h.retry("text")
	h.must(200, "POST", "/v1/runs/"+second+"/lease", `{"holder":"h","retries":true}`)
	h.end(second, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"Hell"}`+"\n"+agentFailed)
	third := h.retry(second)
	h.has(h.claim(""), "runs.0.retryOf", `"`+second+`"`, "runs.0.firstRunId", `"text"`)
	h.end(third, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"Hello"}`+"\n"+agentFailed)
	h.has(h.get("/v1/threads/t"), "messages.#.content", `["hi","Hello"]`)
	fourth := h.retry(third)
	h.problem(409, "run_active", "DELETE", "/v1/runs/text", "")
	h.must(202, "POST", "/v1/runs/"+fourth+"/cancel", "")
	h.must(204, "DELETE", "/v1/runs/"+fourth, "")
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/"+third+"/retry", ""), "reason", `"thread_moved_on"`)
	h.must(204, "DELETE", "/v1/runs/text", "")
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/"+third+"/retry", ""), "reason", `"incomplete"`)
}

func TestRetryContinuesAFailedChild(t *testing.T) {
	t.Parallel()
	h := start(t)
	const calls = `{"calls":[{"key":"k","agent":"child"}]}`
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", calls)
	h.claim(`,"agent":"child"`)
	h.end(childOf("t", "k"), agentFailed)
	h.end("a", records(`{"begin":"call#1"}`, `{"step":"call#1","error":"e"}`)+agentFailed)
	id := h.retry("a")
	h.claim("")
	h.has(h.host(200, 1, id+"/calls", calls), "calls.0.ended", "false")
	child := decodeResponse[command.ClaimResult](t, h.claim(`,"agent":"child"`)).Runs[0]
	if string(child.CallerRunID) != id || child.RetryOf != event.RunID(child.ThreadID) {
		t.Errorf("%+v", child)
	}
	h.end(url.PathEscape(string(child.RunID)), agentFailed)
	h.has(h.host(200, 1, id+"/calls", calls), "calls.0.ended", "true", "calls.0.runId", `"`+string(child.RunID)+`"`)
}

func TestCancelOfARetryReachesTheChildrenOfTheFailedRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"a","threadId":"t","input":{"threadId":"t","runId":"a","messages":[{"id":"u","role":"user","content":"hi"}]}}`)
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"k","agent":"child"}]}`)
	h.end("a", records(`{"begin":"call#1"}`)+`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"half"}`+"\n"+agentFailed)
	id := h.retry("a")
	h.has(h.get("/v1/runs/"+id+"/events"), "events.0.event.input", `{"threadId":"t","runId":"`+id+`","messages":[]}`)
	h.has(h.get("/v1/threads/t"), "messages.#.id", `["u"]`)
	h.must(202, "POST", "/v1/runs/"+id+"/cancel", "")
	h.has(h.get("/v1/runs/"+childOf("t", "k")), "status", `"cancelled"`)
}

func TestRetryAfterALaterStepNeedsForce(t *testing.T) {
	t.Parallel()
	h := start(t)
	const calls = `{"calls":[{"key":"%s","agent":"child"}]}`
	key := event.StepKey("a", "call#1")
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", fmt.Sprintf(calls, key))
	h.claim(`,"agent":"child"`)
	child := childOf("t", key)
	h.end(child, records(`{"begin":"ship#1"}`, `{"step":"ship#1","error":"e"}`, `{"begin":"refund#1"}`, `{"step":"refund#1","value":1}`,
		`{"failure":{"message":"x"},"by":["ship#1"]}`)+agentFailed)
	h.end("a", records(`{"begin":"call#1"}`, `{"step":"call#1","error":"e"}`, `{"failure":{"message":"e"}}`)+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/"+child+"/retry", ""), "reason", `"later_step"`, "step", `"refund#1"`, "childRunId", "")
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", `{"force":false}`), "reason", `"later_step"`, "step", `"refund#1"`,
		"childRunId", `"`+string(childrun.CallOf(key).Thread("t"))+`"`)

	id := url.PathEscape(string(decodeResponse[event.Run](t, h.must(201, "POST", "/v1/runs/a/retry", `{"force":true}`)).RunID))
	h.has(h.must(200, "POST", "/v1/runs/a/retry", ""), "runId", `"`+id+`"`)
	h.claim("")
	h.has(h.host(200, 1, id+"/calls", fmt.Sprintf(calls, key)), "calls.0.ended", "false")
	again := url.PathEscape(string(decodeResponse[command.ClaimResult](t, h.claim(`,"agent":"child"`)).Runs[0].RunID))
	h.has(h.get("/v1/runs/"+again+"/records?earlier=true&retried=true"),
		"retried.#.event", `[{"begin":"ship#1"},{"begin":"refund#1","turn":1},{"step":"refund#1","value":1,"turn":2}]`, "retried.#.optional", "[true,true]")
}

func TestRetryIsRefusedIfTheChildWouldFailAgain(t *testing.T) {
	t.Parallel()
	h := start(t)
	key := event.StepKey("a", "call#1")
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"`+key+`","agent":"child"}]}`)
	h.must(202, "POST", "/v1/runs/"+childOf("t", key)+"/cancel", "")
	h.end("a", records(`{"begin":"call#1"}`, `{"step":"call#1","error":"e"}`, `{"failure":{"message":"x"},"by":["call#1"]}`)+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", ""), "reason", `"child"`, "step", `"call#1"`)
}

func TestRetryLeavesAChildThatHasMissedItsDeadline(t *testing.T) {
	t.Parallel()
	h := start(t)
	key := event.StepKey("a", "call#1")
	calls := `{"calls":[{"key":"` + key + `","agent":"child"}]}`
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", calls)
	h.claim(`,"agent":"child"`)
	h.end(childOf("t", key), agentFailed)
	h.end("a", records(`{"begin":"call#1"}`, `{"begin":"deadline#1","until":1}`, `{"step":"deadline#1","value":null}`,
		`{"begin":"elsewhere#1"}`, `{"step":"elsewhere#1","error":"e"}`, `{"failure":{"message":"e"}}`)+agentFailed)
	id := h.retry("a")
	h.claim("")
	h.has(h.host(200, 1, id+"/calls", calls), "calls.0.ended", "true", "calls.0.runId", `"`+string(childrun.CallOf(key).Thread("t"))+`"`)
}

func TestRetryComesBeforeMessagesThatNoHostHasSeen(t *testing.T) {
	t.Parallel()
	h := start(t)
	says := func(text string) string {
		return records(`{"begin":"`+text+`#1"}`) + `{"type":"TEXT_MESSAGE_CHUNK","messageId":"` + text + `","delta":"x"}` + "\n" + records(`{"step":"`+text+`#1","value":1}`)
	}
	h.enqueue("a", "t", "")
	h.claim("")
	for _, id := range []string{"dropped", "b", "c"} {
		h.enqueue(id, "t", enqueue)
	}
	h.node.skip(1)
	h.end("a", says("first")+agentFailed)
	second := h.retry("a")
	h.has(h.get("/v1/runs/dropped"), "wait.for", `"thread"`)
	h.must(202, "POST", "/v1/runs/dropped/cancel", "")
	h.has(h.claim(""), "runs.#.runId", `["`+second+`"]`)
	h.enqueue("d", "t", enqueue)
	h.has(h.host(200, 1, second+"/inbox", "{}"), "inputs.#", "0")
	h.node.skip(1)
	h.end(second, says("second")+agentFailed)
	third := h.retry(second)
	h.has(h.claim(""), "runs.#.runId", `["`+third+`"]`)
	h.end(third, says("third")+finished())
	h.has(h.claim(""), "runs.#.runId", `["b"]`, "runs.0.messages.#.id", `["a","first","second","third","dropped","b"]`)
	h.end("b", says("fourth")+finished())
	h.has(h.claim(""), "runs.0.messages.#.id", `["a","first","second","third","dropped","b","fourth","c"]`)
}

func TestRetryKeepsItsPositionWhenTheFailedRunIsDeleted(t *testing.T) {
	t.Parallel()
	h := start(t)
	replies := func(id string) string {
		return `{"type":"TEXT_MESSAGE_CHUNK","messageId":"` + id + `","delta":"x"}` + "\n" + finished()
	}
	h.enqueue("a", "t", "")
	h.claim("")
	h.enqueue("b", "t", enqueue)
	h.node.skip(1)
	h.end("a", agentFailed)
	retry := h.retry("a")
	h.claim("")
	h.node.skip(1e9)
	h.end(retry, replies("first"))
	h.claim("")
	h.end("b", replies("second"))
	h.must(204, "DELETE", "/v1/runs/a", "")
	h.enqueue("c", "t", "")
	h.has(h.claim(""), "runs.0.messages.#.id", `["first","b","second","c"]`)
}

func TestRetryOfLostMessagesKeepsTheirOrder(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", `,"takeoverMs":1000`)
	h.enqueue("b", "t", enqueue+`,"takeoverMs":1000`)
	for _, id := range []event.RunID{"a", "b"} {
		h.node.skip(1e9)
		h.node.expire(id)
	}
	a, b := h.retry("a"), h.retry("b")
	h.has(h.claim(""), "runs.#.runId", `["`+a+`"]`)
	h.node.skip(1)
	h.end(a, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"answer","delta":"x"}`+"\n"+finished())
	h.has(h.claim(""), "runs.#.runId", `["`+b+`"]`, "runs.0.messages.#.id", `["a","answer","b"]`)
}

func TestRetryRepeatsADecisionThatAnUnseenMessageHasDismissed(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	interrupt := gjson.GetBytes(h.get("/v1/interrupts").body, "interrupts.0.interruptId").Raw
	h.must(201, "POST", "/v1/runs", `{"runId":"a","threadId":"t","input":{"resume":[{"interruptId":`+interrupt+`,"status":"resolved"}]}}`)
	h.claim("")
	h.enqueue("b", "t", enqueue)
	h.node.skip(1)
	h.end("a", agentFailed)
	h.has(h.get("/v1/interrupts?status=pending"), "interrupts.#", "0")
	id := h.retry("a")
	h.has(h.claim(""), "runs.#.runId", `["`+id+`"]`)
}

func (c *conformance) retries() {
	h := start(c.h.t)
	defer func(was *harness) { c.h = was }(c.h)
	c.h = h
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("u", ""))
	c.check(200, "GET", "/v1/interrupts", "")
	c.check(200, "PATCH", "/v1/threads/u", `{"metadata":{"title":"x"}}`)
	c.check(200, "GET", "/v1/threads", "")
	h.enqueue("a", "t", "")
	h.claim("")
	h.end("a", records(`{"begin":"a#1"}`, `{"step":"a#1","error":"e"}`, `{"begin":"b#1"}`)+agentFailed)
	id := h.retry("a")
	c.check(200, "POST", "/v1/runs/a/retry", "")
	c.check(200, "GET", "/v1/runs/a/retry", "")
	c.check(200, "POST", "/v1/claims", `{"holder":"h"}`)
	c.check(200, "GET", "/v1/runs/"+id+"/records?earlier=true&retried=true", "")
	c.check(200, "GET", "/v1/runs", "")
}
