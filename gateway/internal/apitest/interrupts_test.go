package apitest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway/access"
)

// refundInterrupt returns the events of a run that calls a tool, and raises the interrupt q about it.
func refundInterrupt(thread, terms string) string {
	return fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q}
{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"refund","delta":"{\"euros\":5}"}
{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","toolCallId":"c"%s}]}}`, thread, terms)
}

func resumeIn(thread, resume string) string {
	return fmt.Sprintf(`{"threadId":%q,"input":{"resume":[{"interruptId":"q",%s}]}}`, thread, resume)
}

func TestListOfInterrupts(t *testing.T) {
	t.Parallel()
	h := start(t)
	for i, terms := range []string{"", `,"expiresAt":"2999-01-01T00:00:00Z"`, `,"expiresAt":"1970-01-01T00:00:00Z"`, "", ""} {
		thread := fmt.Sprintf("%c:%d", "aaaab"[i], i)
		h.must(200, "POST", "/v1/runs/"+thread+"/events", refundInterrupt(thread, terms))
	}
	h.must(201, "POST", "/v1/runs", resumeIn("a:3", `"status":"resolved","payload":true`))
	page := h.get("/v1/interrupts?limit=2")
	h.has(page, "interrupts.#.threadId", `["b:4","a:1"]`, "interrupts.0.interruptId", `"q"`, "interrupts.0.toolCall", `{"name":"refund","arguments":"{\"euros\":5}"}`)
	h.has(h.get("/v1/interrupts?limit=1&cursor="+gjson.GetBytes(page.body, "nextCursor").Str), "interrupts.#.runId", `["a:0"]`, "nextCursor", "")
	h.has(h.get("/v1/interrupts?status=pending&prefix=a:"), "interrupts.#.threadId", `["a:1","a:0"]`)
	h.has(h.get("/v1/interrupts?status=resolved"), "interrupts.#.response", `[true]`)
	h.has(h.get("/v1/interrupts?status=expired"), "interrupts.#.threadId", `["a:2"]`)
	h.has(h.get("/v1/runs?status=waiting"), "runs.#.pendingInterrupts", "[1,0,0,1,1]")
	h.problem(400, "bad_request", "GET", "/v1/interrupts?cursor=x", "")

	h.has(h.get("/v1/threads/a:2"), "interrupts.0.status", `"expired"`, "runs.0.pendingInterrupts", "0")
	h.has(h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("a:2", `"status":"resolved"`)), "interruptStatus", `"expired"`)
	h.must(201, "POST", "/v1/runs", resumeIn("a:2", `"status":"cancelled"`))
	h.must(201, "POST", "/v1/runs", resumeIn("a:1", `"status":"resolved"`))
}

func TestInterruptExpectsAnApproval(t *testing.T) {
	t.Parallel()
	h := start(t)
	table, err := os.ReadFile("../../../test/answers.json")
	if err != nil {
		t.Fatal(err)
	}
	accepted := map[string]bool{
		`"status":"cancelled"`: true,
		`"status":"resolved"`:  false,
		`"status":"resolved","payload":{ "reason":"r", "approved" : false }`: true,
		`"status":"resolved","payload":{"approved":false,"approved":true}`:   false,
		`"status":"resolved","payload":{"approved":false,"Approved":true}`:   false,
		`"status":"resolved","payload":{"approved":false},"Payload":"no"`:    false,
	}
	for _, row := range gjson.ParseBytes(table).Array() {
		accepted[`"status":"resolved","payload":`+row.Get("payload").Raw] = row.Get("fitsApproval").Bool()
	}
	n := 0
	for resume, fits := range accepted {
		n++
		thread := fmt.Sprint("t", n)
		h.must(200, "POST", "/v1/runs/"+thread+"/events", refundInterrupt(thread, `,"metadata":{"runlog.expects":"approval"}`))
		body := resumeIn(thread, resume)
		if fits {
			h.must(201, "POST", "/v1/runs", body)
			continue
		}
		started := `{"type":"RUN_STARTED",` + body[1:]
		for _, way := range []struct{ method, path, body string }{
			{"POST", "/v1/runs", body},
			{"POST", "/v1/runs", `{"onBusy":"enqueue","grammar":"lenient",` + body[1:]},
			{"POST", "/v1/runs/answer/events", started},
			{"PUT", "/v1/stream/runs/answer", "[" + started + "]"},
		} {
			r := h.problem(422, "invalid_event", way.method, way.path, way.body, "Content-Type", "application/json")
			if !strings.Contains(gjson.GetBytes(r.body, "detail").Str, `{"approved":true}`) {
				t.Errorf("%s does not show the right form", r.body)
			}
		}
		h.has(h.get("/v1/threads/"+thread), "interrupts.0.status", `"pending"`, "runs.#", "1")
	}
}

func TestOnlyWritersApprove(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := func(sub string, verb event.Verb) []string {
		ticket, _, err := access.NewTicket(root, []event.Grant{{May: []event.Verb{verb, event.MayCreate}, Prefix: new("a:")}}, sub, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return []string{"Authorization", "Bearer " + ticket}
	}
	customer, clerk := as("customer", event.MayRead), as("clerk", event.MayWrite)
	const needs, yes = `,"metadata":{"runlog.needs":"write"}`, `"status":"resolved","payload":{"approved":true}`
	h.must(200, "POST", "/v1/runs/a:1/events", refundInterrupt("a:t", needs), clerk...)
	h.must(200, "POST", "/v1/runs/a:2/events", refundInterrupt("a:u", needs), clerk...)
	h.must(200, "POST", "/v1/runs/b:1/events", refundInterrupt("b:t", ""), "Authorization", "Bearer "+root.Text())
	h.has(h.get("/v1/interrupts", customer...), "interrupts.#.threadId", `["a:u","a:t"]`)
	h.has(h.get("/v1/runs/a:1", customer...), "createdBy.sub", `"clerk"`)

	h.has(h.problem(403, "forbidden", "POST", "/v1/runs", resumeIn("a:t", yes), customer...), "needs", `{"may":["write"],"thread":"a:t"}`)
	h.problem(403, "forbidden", "POST", "/v1/runs", resumeIn("a:t", `"status":"cancelled","payload":{"approved":true}`), customer...)
	for _, hidden := range []string{
		resumeIn("a:t", `"status":"cancelled",`+yes),
		`{"threadId":"a:t","input":{"resume":[],"resume":[{"interruptId":"q",` + yes + `}]}}`,
		`{"threadId":"a:t","grammar":"lenient","input":{"resume":[{"interruptId":"q","status":"ok","payload":{"approved":true}}]}}`,
	} {
		h.problem(400, "bad_request", "POST", "/v1/runs", hidden, customer...)
	}
	put := append([]string{"Content-Type", "application/json"}, customer...)
	h.problem(403, "forbidden", "PUT", "/v1/stream/runs/a:3", `[{"type":"RUN_STARTED","threadId":"a:t","input":{"resume":[{"interruptId":"q",`+yes+`}]}}]`, put...)
	h.problem(403, "forbidden", "PUT", "/v1/stream/runs/a:3", `[{"type":"RUN_STARTED","threadId":"a:t"},`+raisesInterrupt+`]`, put...)
	h.problem(400, "bad_request", "PUT", "/v1/stream/runs/a:3", `[{"type":"CUSTOM","name":"n","value":1,"input":{"resume":[{"interruptId":"q",`+yes+`}]}}]`, put...)
	h.must(201, "POST", "/v1/runs", resumeIn("a:u", `"status":"cancelled"`), customer...)

	approved := string(decodeResponse[event.Run](t, h.must(201, "POST", "/v1/runs", resumeIn("a:t", yes), clerk...)).RunID)
	h.has(h.claim("", clerk...), "runs.#.createdBy.sub", `["customer","clerk"]`)
	h.must(200, "POST", "/v1/runs/"+approved+"/events", agentFailed, append([]string{"Run-Epoch", "1"}, clerk...)...)
	h.problem(403, "forbidden", "POST", "/v1/runs/"+approved+"/retry", "", customer...)
	retry := h.retry(approved, as("operator", event.MayWrite)...)
	h.has(h.get("/v1/threads/a:t", customer...), "interrupts.0.byRunId", `"`+retry+`"`, "interrupts.0.answeredBy.sub", `"clerk"`, "runs.0.createdBy.sub", `"operator"`)
}
