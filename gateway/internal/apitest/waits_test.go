package apitest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/tier"
)

func (n *testNode) WatchWaits(thread event.ThreadID) gateway.Watch {
	return n.Machine.WatchWaits(thread)
}

// host sends a request as the host with that epoch.
func (h *harness) host(status, epoch int, path, body string) httpResponse {
	h.t.Helper()
	return h.must(status, "POST", "/v1/runs/"+path, body, "Run-Epoch", fmt.Sprint(epoch))
}

// eventsOf returns the append that takes an inbox.
func eventsOf(inbox httpResponse) string {
	var events []string
	for _, e := range gjson.GetBytes(inbox.body, "events").Array() {
		events = append(events, e.Str)
	}
	record := `{"type":"RAW","source":"runlog.record","event":{"step":"in#1","value":` + gjson.GetBytes(inbox.body, "inputs").Raw + `}}`
	return "[" + strings.Join(append(events, record), ",") + "]"
}

// childOf returns the id of a call's child, as a part of a path.
func childOf(thread event.ThreadID, key string) string {
	return strings.ReplaceAll(string(childrun.CallOf(key).Thread(thread)), "/", "%2F")
}

var farAhead = time.Now().Add(time.Hour).UnixMilli()

func TestInboxTakesEachMessageOnce(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.has(h.host(200, 1, "a/inbox", "{}"), "inputs", "[]", "events", "[]")
	h.enqueue("b", "t", enqueue)
	h.enqueue("withdrawn", "t", enqueue)
	stale := h.host(200, 1, "a/inbox", "{}")
	h.must(202, "POST", "/v1/runs/withdrawn/cancel", "")
	h.problem(422, "invalid_event", "POST", "/v1/runs/a/events", eventsOf(stale), "Run-Epoch", "1")
	h.has(h.get("/v1/threads/t"), "queued.#.runId", `["b"]`, "messages.#.id", `["a"]`)

	const picture = `{"id":"p","role":"user","content":[{"type":"text","text":"\ud83d\ude00"}],"metadata":{"n":12345678901234567890}}`
	h.must(201, "POST", "/v1/runs", `{"runId":"c","threadId":"t","onBusy":"enqueue","input":{"messages":[{"id":"a","role":"user","content":"hi"},`+picture+`]}}`)
	h.enqueue("other", "t", enqueue+`,"agent":"n"`)
	h.enqueue("behind", "t", enqueue)
	h.host(200, 1, "a/events", `{"type":"TEXT_MESSAGE_CHUNK","messageId":"said","delta":"x"}`)
	inbox := h.host(200, 1, "a/inbox", "{}")
	h.has(inbox, "inputs.#.messages.0.id", `["b","a"]`)
	h.host(200, 1, "a/events", eventsOf(inbox))
	h.problem(422, "invalid_event", "POST", "/v1/runs/a/events", eventsOf(inbox), "Run-Epoch", "1")
	h.has(h.get("/v1/runs/b"), "status", `"completed"`, "skipped", "true", "takenBy", `"a"`)

	h.end("a", `{"type":"RUN_ERROR","message":"m"}`)
	h.has(h.get("/v1/runs/a/transcript"), "messages.#.id", `["a","said","b","p"]`, "messages.2.content", `"hi"`, "messages.3", picture)
	h.has(h.claim(`,"agent":"n"`), "runs.0.messages.#.id", `["a","said","b","p","other"]`)
}

func TestInboxIsTakenThroughDurableStreams(t *testing.T) {
	t.Parallel()
	for _, wrapped := range []bool{false, true} {
		h := start(t)
		headers := []string{"Content-Type", "application/json", "Run-Epoch", "1"}
		var seq uint64
		body := func(events string) string {
			var messages []string
			for _, e := range gjson.Parse(events).Array() {
				if seq++; wrapped {
					e.Raw = string(event.Wrap(nil, seq, []byte(e.Raw)))
				}
				messages = append(messages, e.Raw)
			}
			return "[" + strings.Join(messages, ",") + "]"
		}
		h.must(201, "PUT", "/v1/stream/runs/a", body(`[{"type":"RUN_STARTED","threadId":"t","runId":"a"}]`), headers[:2]...)
		h.claim("")
		h.enqueue("b", "t", enqueue)
		events := eventsOf(h.host(200, 1, "a/inbox", "{}"))
		h.must(204, "POST", "/v1/stream/runs/a", body(events), headers...)
		h.has(h.get("/v1/runs/b"), "takenBy", `"a"`)
		h.has(h.get("/v1/threads/t"), "queued", "[]", "messages.#.id", `["b"]`)
	}
}

func TestInboxStopsBeforeATurnOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, own := range []string{enqueue + `,"parentRunId":"a"`, enqueue + fmt.Sprint(`,"startAt":`, farAhead), enqueue + `,"agent":"n"`, `,"onBusy":"interrupt"`} {
		h := start(t)
		h.enqueue("a", "t", "")
		h.claim("")
		h.enqueue("own", "t", own)
		h.enqueue("behind", "t", enqueue)
		h.has(h.host(200, 1, "a/inbox", "{}"), "inputs", "[]")
	}
}

func TestInboxTakesALargeMessage(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.must(201, "POST", "/v1/runs", `{"threadId":"t","onBusy":"enqueue","input":{"messages":[{"id":"m","role":"user","content":"`+strings.Repeat("x", 2*event.MaxBatchBytes)+`"}]}}`)
	h.host(200, 1, "a/events", eventsOf(h.host(200, 1, "a/inbox", "{}")))
	h.has(h.get("/v1/threads/t"), "queued", "[]", "messages.#.id", `["a","m"]`)
}

func TestMessageWakesARun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	for range 2 { // the first response was lost
		h.host(204, 1, "a/wait", fmt.Sprint(`{"message":true,"until":`, farAhead, "}"))
	}
	h.has(h.get("/v1/runs/a"), "wait", fmt.Sprint(`{"for":"message","until":`, farAhead, "}"), "tail", "2")
	h.has(h.get("/v1/runs?wait=message"), "runs.#.runId", `["a"]`)
	h.problem(409, "not_ready", "POST", "/v1/runs/a/events", custom(1), "Run-Epoch", "1")
	h.enqueue("other", "t", enqueue+`,"agent":"n"`)
	h.enqueue("b", "t", enqueue)
	h.has(h.claim(""), "runs", "[]")
	h.must(202, "POST", "/v1/runs/other/cancel", "")
	h.has(h.claim(""), "runs.#.runId", `["a"]`, "runs.0.takeovers", "0")

	h.has(h.host(200, 2, "a/wait", `{"message":true,"waitMs":60000}`), "message", "true")
	h.host(204, 2, "a/wait", `{"message":true}`)
	h.has(h.get("/v1/runs/a"), "wait.for", `"host"`)
	h.claim("")
	h.host(204, 3, "a/wait", fmt.Sprint(`{"until":`, farAhead, "}"))
	h.has(h.must(202, "POST", "/v1/runs/a/cancel", ""), "status", `"cancelled"`)
	h.has(h.claim(""), "runs.#.runId", `["b"]`)
}

func TestWaitForAMessageEndsAtItsStartTime(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.enqueue("b", "t", enqueue+fmt.Sprint(`,"startAt":`, farAhead+2))
	h.enqueue("c", "t", enqueue+fmt.Sprint(`,"startAt":`, farAhead+1))
	h.host(204, 1, "a/wait", `{"message":true}`)
	h.has(h.get("/v1/runs/a"), "wait", fmt.Sprint(`{"for":"message","until":`, farAhead+2, "}"))
	h.must(202, "POST", "/v1/runs/b/cancel", "")
	h.has(h.get("/v1/runs/a"), "wait", fmt.Sprint(`{"for":"message","until":`, farAhead+1, "}"))
}

func TestCallWaitsForTheResumingRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	const calls = `{"calls":[{"key":"x","agent":"n","input":{"state":1}},{"key":"y"},{"key":"bad","limit":{"key":"k"}}]}`
	for range 2 {
		h.has(h.host(200, 1, "a/calls", calls), "calls.#.ended", "[false,false,true]")
	}
	h.host(204, 1, "a/wait", `{"calls":["x","y"]}`)
	h.has(h.claim(`,"agent":"n"`), "runs.#.callerRunId", `["a"]`, "runs.0.input.state", "1")
	h.end(childOf("t", "x"), raisesInterrupt)
	h.has(h.get("/v1/runs/a"), "wait.for", `"calls"`)

	thread := childrun.CallOf("x").Thread("t")
	h.has(h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"answer","threadId":%q,"input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`, thread)), "callerRunId", `"a"`)
	h.claim(`,"agent":"n"`)
	h.end("answer", `[{"type":"RAW","source":"runlog.record","event":{"returned":12345678901234567890}},`+finished()+"]")
	h.has(h.claim(""), "runs.#.runId", fmt.Sprintf(`[%q,"a"]`, childrun.CallOf("y").Thread("t")))
	h.has(h.host(200, 2, "a/wait", `{"calls":["x","y"],"waitMs":60000}`), "calls.#.value", "[12345678901234567890]", "calls.0.runId", `"answer"`)
	h.end(childOf("t", "y"), `{"type":"RUN_ERROR","message":"no"}`)
	h.has(h.host(200, 2, "a/calls", calls), "calls.1.error", `"the child has failed: no"`)
	h.has(h.get("/v1/runs?callerRunId=a"), "runs.#", "3")
	h.host(204, 2, "a/wait", `{"calls":["y"]}`)
	h.has(h.get("/v1/runs/a"), "wait.for", `"host"`)
	h.problem(409, "fenced", "POST", "/v1/runs/a/calls", calls, "Run-Epoch", "1")
}

func TestCallEndsWithAResumingRunThatNoClaimGets(t *testing.T) {
	t.Parallel()
	const (
		resume = `"input":{"resume":[{"interruptId":"q","status":"resolved"}]}`
		end    = `{"type":"RUN_FINISHED","result":7}`
	)
	thread := childrun.CallOf("x").Thread("t")
	whole := fmt.Sprintf(`[{"type":"RUN_STARTED","threadId":%q,"runId":"answer",%s},%s]`, thread, resume, end)
	for _, decide := range []func(*harness){
		func(h *harness) {
			h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"answer","threadId":%q,"holder":"h",%s}`, thread, resume))
			h.end("answer", end)
		},
		func(h *harness) { h.must(200, "POST", "/v1/runs/answer/events", whole) },
		func(h *harness) {
			h.must(201, "PUT", "/v1/stream/runs/answer", whole, "Content-Type", "application/json", "Stream-Closed", "true")
		},
	} {
		h := withInterruptedChild(t)
		decide(h)
		h.has(h.claim(""), "runs.#.runId", `["a"]`)
		h.has(h.host(200, 2, "a/calls", `{"calls":[{"key":"x"}]}`), "calls.0.runId", `"answer"`, "calls.0.value", "7")
	}
}

// withInterruptedChild returns a node on which the run a waits for its call x. The child has raised the interrupt q.
func withInterruptedChild(t *testing.T) *harness {
	t.Helper()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x"}]}`)
	h.host(204, 1, "a/wait", `{"calls":["x"]}`)
	h.claim("")
	h.end(childOf("t", "x"), raisesInterrupt)
	return h
}

func TestCancelReachesGrandchildren(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x"}]}`)
	h.claim("")
	child := childOf("t", "x")
	h.host(200, 1, child+"/calls", `{"calls":[{"key":"y"}]}`)
	h.host(204, 1, child+"/wait", `{"calls":["y"]}`)
	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.has(h.host(200, 1, "a/calls", `{"calls":[{"key":"x"},{"key":"late"}]}`), "calls.#.error", `["the child was cancelled","the child was cancelled"]`)
	h.host(204, 1, "a/wait", `{"message":true}`)
	h.has(h.get("/v1/runs"), "runs.#.status", `["cancelled","cancelled","cancelled","cancelled"]`)
}

func TestDeletedChildEndsItsCall(t *testing.T) {
	t.Parallel()
	h := withInterruptedChild(t)
	h.must(204, "DELETE", "/v1/runs/"+childOf("t", "x"), "")
	h.has(h.claim(""), "runs.#.runId", `["a"]`)
	h.has(h.host(200, 2, "a/calls", `{"calls":[{"key":"x"}]}`), "calls.0.error", `"the child was deleted, or never created"`)
}

func TestOnlyADeletedResumingRunEndsACall(t *testing.T) {
	t.Parallel()
	h, thread := withInterruptedChild(t), string(childrun.CallOf("x").Thread("t"))
	h.enqueue("unrelated", thread, "")
	h.must(202, "POST", "/v1/runs/unrelated/cancel", "")
	h.must(204, "DELETE", "/v1/runs/unrelated", "")
	const call = `{"calls":[{"key":"x"}]}`
	h.has(h.host(200, 1, "a/calls", call), "calls.0.ended", "false")
	h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"answer","threadId":%q,"input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`, thread))
	h.claim("")
	h.end("answer", `{"type":"RUN_FINISHED","result":7}`)
	h.has(h.host(200, 1, "a/calls", call), "calls.0.value", "7")
	h.must(204, "DELETE", "/v1/runs/answer", "")
	h.has(h.host(200, 1, "a/calls", call), "calls.0.error", `"the child was deleted, or never created"`)
}

func TestChildWithTooLongAnID(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", strings.Repeat("t", event.MaxIDBytes-1), "")
	h.claim("")
	h.has(h.host(200, 1, "a/calls", `{"calls":[{"key":"x"}]}`), "calls.0.error",
		`"the child was not created: calls are nested too deeply, or the id of the first thread is too long: each call adds 17 bytes to that id, and 256 are allowed"`)
}

func TestKeptCallerYieldsItsSlot(t *testing.T) {
	t.Parallel()
	const limit = `,"limit":{"key":"k","max":1}`
	h := start(t)
	h.enqueue("a", "t", limit)
	h.claim("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x"`+limit+`}]}`)
	h.enqueue("later", "u", limit)
	h.has(h.claim(""), "runs", "[]")
	h.must(204, "DELETE", "/v1/runs/a/place", "", "Run-Epoch", "1")
	h.has(h.claim(""), "runs.#.callerRunId", `["a"]`)
	h.problem(409, "not_ready", "POST", "/v1/runs/a/place", "", "Run-Epoch", "1")
	h.end(childOf("t", "x"), finished())
	h.has(h.claim(""), "runs", "[]")
	h.host(204, 1, "a/place", "")
	h.end("a", finished())
	h.has(h.claim(""), "runs.#.runId", `["later"]`)
}

func TestOwnRunCannotBeReleasedToWait(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", `,"holder":"h"`)
	h.problem(422, "invalid_event", "POST", "/v1/runs/a/wait", `{"message":true}`, "Run-Epoch", "1")
}

func TestWaitsStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := func(grants string) []string {
		return []string{"Authorization", "Bearer " + ticketOf(t, root, grants), "Run-Epoch", "1"}
	}
	ofThread, ofRun := as(`[{"may":["write"],"thread":"a:t"}]`), as(`[{"may":["write"],"run":"a:1"}]`)
	for _, run := range []string{"a:1", "a:2"} {
		h.enqueue(run, "a:t", enqueue, "Authorization", "Bearer "+root.Text())
	}
	h.claim("", ofThread...)
	h.has(h.must(200, "POST", "/v1/runs/a:1/calls", `{"calls":[{"key":"x","limit":{"key":"k","max":1}}]}`, ofThread...), "calls.0.ended", "false")
	h.problem(403, "forbidden", "POST", "/v1/runs/a:1/calls", `{"calls":[{"key":"x"}]}`, ofRun...)
	h.problem(403, "forbidden", "POST", "/v1/runs/a:1/wait", `{"calls":["x"],"waitMs":1}`, ofRun...)
	inbox := h.must(200, "POST", "/v1/runs/a:1/inbox", "{}", ofThread...)
	h.problem(403, "forbidden", "POST", "/v1/runs/a:1/inbox", "{}", ofRun...)
	h.problem(403, "forbidden", "POST", "/v1/runs/a:1/events", eventsOf(inbox), ofRun...)
	h.must(403, "POST", "/v1/stream/runs/a:1", eventsOf(inbox), append(ofRun, "Content-Type", "application/json")...)
	h.must(200, "POST", "/v1/runs/a:1/events", eventsOf(inbox), ofThread...)
}

func (c *conformance) waits() {
	h := start(c.h.t)
	defer func(was *harness) { c.h = was }(c.h)
	c.h = h
	h.enqueue("a", "t", `,"limit":{"key":"k","max":2}`)
	h.claim("")
	h.enqueue("b", "t", enqueue)
	epoch := []string{"Run-Epoch", "1"}
	c.check(200, "POST", "/v1/runs/a/calls", `{"calls":[{"key":"x","input":{},"agent":"n","limit":{"key":"k","max":2}}]}`, epoch...)
	c.check(200, "POST", "/v1/claims", `{"holder":"h","agent":"n"}`)
	c.check(204, "DELETE", "/v1/runs/a/place", "", epoch...)
	c.check(204, "POST", "/v1/runs/a/place", "", epoch...)
	h.end(childOf("t", "x"), finished())
	c.check(200, "POST", "/v1/runs/a/wait", `{"message":true,"calls":["x"],"waitMs":1}`, epoch...)
	c.check(200, "POST", "/v1/runs/a/inbox", "{}", epoch...)
	h.host(200, 1, "a/events", eventsOf(h.host(200, 1, "a/inbox", "{}")))
	c.check(204, "POST", "/v1/runs/a/wait", fmt.Sprint(`{"message":true,"until":`, farAhead, "}"), epoch...)
	c.check(200, "GET", "/v1/runs", "")
	c.check(200, "GET", "/v1/runs?callerRunId=a", "")
	c.check(200, "GET", "/v1/changes", "")
}

func TestAChildHasTheMetadataOfItsCall(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.has(h.claim(""), "runs.0.metadata", "{}")
	const labels = `{"user":"ana","n":12345678901234567890}`
	calls := h.host(200, 1, "a/calls", `{"calls":[{"key":"k","agent":"n","metadata":`+labels+`},{"key":"d","defer":{},"metadata":{}},{"key":"e","metadata":[]}]}`)
	h.has(calls, "calls.#.ended", "[false,true,true]")
	h.has(h.claim(`,"agent":"n"`), "runs.#.metadata", "["+labels+"]", "runs.0.agent", `"n"`)
	h.has(h.get("/v1/runs?metadata.user=ana"), "runs.#.callerRunId", `["a"]`)
}

func TestFirstInputOfAChildHasItsUnsetFields(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	calls := h.host(200, 1, "a/calls", `{"calls":[
		{"key":"k","input":{"n":1},"metadata":{"runlog.unset":[1]}},
		{"key":"d","input":{"n":1},"defer":{},"metadata":{"runlog.unset":[1]}},
		{"key":"e","defer":{},"metadata":{"runlog.unset":[1],"user":"ana"}}]}`)
	h.has(calls, "calls.#.ended", "[false,false,true]")
	for _, path := range []string{"calls.0.runId", "calls.1.runId"} {
		child := url.PathEscape(gjson.GetBytes(calls.body, path).Str)
		h.has(h.get("/v1/runs/"+child+"/first-input"), "input", `{"n":1}`, "unset", "[1]")
	}
}
