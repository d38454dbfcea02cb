package apitest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestRelatedCalls(t *testing.T) {
	t.Parallel()
	h := start(t)
	weather := callOf("w", "weather", "{}") + "\n" + strings.Replace(callResult, `"c"`, `"w"`, 1)
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	alone := h.get("/v1/runs/asks/tools")
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", approved, callOf("c", "refund", "{}"), callResult, turnEnds))
	h.must(200, "POST", "/v1/runs/other/events", turnIn("t", "", weather, turnEnds))

	h.must(304, "GET", "/v1/runs/asks/tools", "", "If-None-Match", alone.header.Get("ETag"))
	related := h.get("/v1/runs/asks/tools?related=true", "If-None-Match", alone.header.Get("ETag"))
	h.has(related, "toolCalls.#.outcome", `["waiting"]`, "relatedCalls.#.outcome", `["succeeded"]`, "relatedCalls.0.resultRunId", `"pays"`)
	if etag := related.header.Get("ETag"); etag != "" {
		t.Errorf("a response with other runs has the ETag %s", etag)
	}
	h.has(h.get("/v1/runs/asks/tools?related=true&at=3"), "relatedCalls", "[]")
	h.has(h.get("/v1/runs/pays/tools?related=true&brief=true"), "relatedCalls.#.runId", `["asks"]`, "relatedCalls.0.ownCallId", `"c"`, "relatedCalls.0.result", "")
	h.has(h.get("/v1/runs/pays/tools?related=true&at=1"), "relatedCalls.#.outcome", `["open"]`)
	h.has(h.get("/v1/runs/other/tools?related=true"), "relatedCalls", "[]")

	for from, want := range map[string]string{"asks": `["refund","weather"]`, "pays": `["refund","weather"]`, "other": `["weather"]`} {
		h.has(h.get("/v1/runs/other/tools?scope=branch&fromRun="+from), "toolCalls.#.name", want, "runIds", "")
	}
	for _, query := range []string{"related=true&scope=branch", "fromRun=asks", "scope=branch&fromRun=other"} {
		h.problem(400, "bad_request", "GET", "/v1/runs/pays/tools?"+query, "")
	}
}

func TestResultInASnapshotRelatesItsCall(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/calls/events", turnIn("t", "", callOf("c", "locate", "{}"), turnEnds))
	h.must(200, "POST", "/v1/runs/answers/events", turnIn("t", "", `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"c","role":"assistant","toolCalls":[`+
		`{"id":"c","type":"function","function":{"name":"locate","arguments":"{}"}}]},{"id":"r","role":"tool","toolCallId":"c","content":"Oslo"},`+
		`{"id":"a","role":"assistant","content":"You are in Oslo."}]}`, turnEnds))
	h.has(h.get("/v1/runs/answers/tools?related=true"), "relatedCalls.#.result", `["Oslo"]`)
}

func TestPeriodsAddUpIfARunMakesAnOpenCallAnew(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", turnIn("t", "", callOf("c", "refund", "{}"), turnFails))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", "", callOf("c", "refund", "{}"), callResult, turnEnds))
	for filter, want := range map[string]string{"": "[1]", "&status=failed": "[]", "&status=completed": "[1]"} {
		h.has(h.get("/v1/stats?since=0"+filter), "tools.#.calls", want)
	}
}

func TestCallThatIsEditedIntoAnotherToolStaysOneCall(t *testing.T) {
	t.Parallel()
	h := start(t)
	const edit = `{"type":"edit","edited_action":{"name":"weather","args":{}}}`
	weather := callOf("c", "weather", "{}")
	for thread, turns := range map[string][][]string{
		"listed": {{`{"decisions":[` + edit + `]}`, weather, callResult, turnEnds}},
		"single": {{edit, weather, callResult, turnEnds}},
		"again":  {{strings.Replace(edit, "weather", "mail", 1), callOf("c", "mail", "{}"), turnFails}, {`true`, weather, callResult, turnEnds}},
	} {
		h.must(200, "POST", "/v1/runs/"+thread+"/events", refundInterrupt(thread, ""))
		for n, turn := range turns {
			h.must(200, "POST", fmt.Sprint("/v1/runs/", thread, n, "/events"), turnIn(thread, `"status":"resolved","payload":`+turn[0], turn[1:]...))
		}
		last := fmt.Sprint("/v1/runs/", thread, len(turns)-1)
		h.has(h.get(last+"/tools?scope=thread"), "toolCalls.#.name", `["weather"]`, "toolCalls.0.outcome", `"succeeded"`)
		h.has(h.get(last+"/transcript?scope=thread"), "messages.#.toolCalls|@flatten|#.function.name", `["weather"]`)
		h.has(h.get("/v1/stats?since=0&threadId="+thread), "tools.#.name", `["weather"]`, "tools.0.calls", "1")
		h.has(h.get("/v1/threads?summary=true&prefix="+thread), "threads.0.summary.toolCalls", "1")
	}
}

func TestResultForACallOfAnOmittedRunHidesNoFailure(t *testing.T) {
	t.Parallel()
	h := start(t)
	failure := `{"type":"TOOL_CALL_RESULT","messageId":"f","toolCallId":"c","content":"503","metadata":{"failed":true}}`
	h.must(200, "POST", "/v1/runs/fails/events", turnIn("t", "", callOf("c", "lookup", "{}"), failure, turnEnds))
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", approved, callResult, turnEnds))
	h.has(h.get("/v1/stats?since=0&status=completed"), "tools.#.name", `["lookup"]`, "tools.#.failed", "[1]")
}

func TestRepeatedResultOfASettledRunHidesNoFailure(t *testing.T) {
	t.Parallel()
	h := start(t)
	failure := `{"type":"TOOL_CALL_RESULT","messageId":"f","toolCallId":"c","content":"503","metadata":{"failed":true}}`
	h.must(200, "POST", "/v1/runs/fails/events", turnIn("t", "", callOf("c", "lookup", "{}"), failure, turnEnds))
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", "", callOf("c", "refund", "{}"), callResult, turnEnds))
	h.must(200, "POST", "/v1/runs/repeats/events", turnIn("t", "", callResult, turnEnds))
	h.has(h.get("/v1/stats?since=0"), "tools.#.name", `["lookup","refund"]`, "tools.#.failed", "[1,0]")
}

func TestListedInterruptsShowTheNewestBranch(t *testing.T) {
	t.Parallel()
	h := start(t)
	listed := func() httpResponse { return h.get("/v1/interrupts?outcomes=true") }
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.has(listed(), "interrupts.0.callOutcome", `"waiting"`, "interrupts.0.resultRunId", "")
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", approved, callResult, turnFails))
	h.has(listed(), "interrupts.0.status", `"pending"`, "interrupts.0.callOutcome", `"succeeded"`, "interrupts.0.resultRunId", `"pays"`)
	h.has(h.get("/v1/interrupts"), "interrupts.0.callOutcome", "")

	// A queued run has not replaced the branch yet.
	h.must(201, "POST", "/v1/runs", `{"runId":"works","threadId":"t"}`)
	h.must(201, "POST", "/v1/runs", `{"runId":"edit","threadId":"t","onBusy":"enqueue","newBranch":true}`)
	h.has(listed(), "interrupts.0.callOutcome", `"succeeded"`)
	h.append("works", turnEnds)
	h.has(listed(), "interrupts.0.interruptId", `"q"`, "interrupts.0.callOutcome", "")
}

func TestDenialOnAnotherBranchHidesNoPayment(t *testing.T) {
	t.Parallel()
	h := start(t)
	for thread, first := range map[string]struct{ decision, result, want string }{
		"paid":    {approved, callResult, `"succeeded"`},
		"cut-off": {approved, custom(1), `"interrupted"`},
		"denied":  {`"status":"resolved","payload":{"approved":false}`, callResult, `"denied"`},
	} {
		h.must(200, "POST", "/v1/runs/"+thread+"-asks/events", refundInterrupt(thread, `,"metadata":{"runlog.expects":"approval"}`))
		h.must(200, "POST", "/v1/runs/"+thread+"-fails/events", turnIn(thread, first.decision, first.result, turnFails))
		denies := fmt.Sprintf(`{"runId":"%s-denies","parentRunId":"%[1]s-asks",`, thread)
		h.must(201, "POST", "/v1/runs", denies+resumeIn(thread, `"status":"resolved","payload":{"approved":false}`)[1:])
		h.append(thread+"-denies", callResult, turnEnds)
		h.has(h.get("/v1/runs/"+thread+"-denies/tools?scope=branch"), "runIds.#", "2", "toolCalls.0.outcome", first.want)
		h.has(h.get("/v1/interrupts?outcomes=true&status=resolved&threadId="+thread), "interrupts.0.callOutcome", first.want)
	}
}

func TestListedReviewShowsTheCallThatHasRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	const review = `{"action_requests":[{"name":"mail","args":{}},{"name":"refund","args":{}}],"review_configs":[]}`
	raises := fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","message":%q}]}}`, review)
	h.must(200, "POST", "/v1/runs/asks/events", turnIn("t", "", callOf("d", "mail", "{}"), callOf("c", "refund", "{}"), raises))
	const decisions = `"status":"resolved","payload":{"decisions":[{"type":"reject"},{"type":"approve"}]}`
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", decisions, callResult, turnFails))
	h.has(h.get("/v1/interrupts?outcomes=true"), "interrupts.0.callOutcome", `"succeeded"`)
}

func TestQueuedApprovalHasRunNothing(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.must(201, "POST", "/v1/runs", `{"runId":"works","threadId":"t"}`)
	h.must(201, "POST", "/v1/runs", `{"runId":"approves","onBusy":"enqueue",`+resumeIn("t", approved)[1:])
	h.do("POST", "/v1/runs/approves/cancel", "{}")
	h.has(h.get("/v1/runs/approves"), "skipped", "true")
	h.has(h.get("/v1/runs/works/tools?scope=thread"), "toolCalls.#.outcome", `["waiting"]`)
	h.has(h.get("/v1/stats?since=0"), "tools.0.calls", "1", "tools.0.interrupted", "0")
}

// BenchmarkToolsOfARun reads the calls of a thread's newest run, as its page and the command tools do.
func BenchmarkToolsOfARun(b *testing.B) {
	for _, runs := range []int{30, 3000} {
		h := start(b)
		for i := range runs {
			result := fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m%d","content":%q}`, i, strings.Repeat("text ", 700))
			h.must(200, "POST", fmt.Sprintf("/v1/runs/r%d/events", i), turnIn("t", "", callOf("c", "read", "{}"), result, turnEnds))
		}
		for _, query := range []string{"related=true", "scope=branch"} {
			b.Run(fmt.Sprintf("runs=%d/%s", runs, query), func(b *testing.B) {
				req, err := http.NewRequest("GET", fmt.Sprintf("/v1/runs/r%d/tools?%s", runs-1, query), nil)
				if err != nil {
					b.Fatal(err)
				}
				for b.Loop() {
					w := &discard{h: http.Header{}}
					if h.gw.ServeHTTP(w, req); w.status != 200 {
						b.Fatal(w.status)
					}
				}
			})
		}
	}
}
