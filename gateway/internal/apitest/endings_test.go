package apitest

import (
	"bytes"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

const (
	resumesQ  = `"input":{"resume":[{"interruptId":"q","status":"resolved"}]}`
	cancelled = `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`
	callX     = `{"calls":[{"key":"x"}]}`
)

// elapse lets time pass, and applies the verdicts of a leader. It first restores the state from an export, because nothing that
// decides about an end may live only in memory.
func (n *testNode) elapse(d time.Duration) {
	n.t.Helper()
	var state bytes.Buffer
	if _, err := n.Export(n.t.Context(), &state); err != nil {
		n.t.Fatal(err)
	}
	if err := n.Restore(io.NopCloser(&state)); err != nil {
		n.t.Fatal(err)
	}
	n.skip(d)
	n.commit(command.LeaderStart{Term: 1})
	due, unreadable := n.Overdue(100)
	if len(unreadable) > 0 {
		n.t.Fatal(unreadable)
	}
	for _, verdict := range due {
		n.apply(verdict)
	}
}

// shows compares fields of a run, as [harness.has] does.
func (h *harness) shows(run string, pairs ...string) {
	h.t.Helper()
	h.has(h.get("/v1/runs/"+run), pairs...)
}

// claimOne returns the id of the only ready run of an agent, as a part of a path.
func (h *harness) claimOne(agent string) string {
	h.t.Helper()
	if agent != "" {
		agent = fmt.Sprintf(`,"agent":%q`, agent)
	}
	got := h.claim(agent)
	runs := decodeResponse[command.ClaimResult](h.t, got).Runs
	if len(runs) != 1 {
		h.t.Fatalf("the claim has got %s", got)
	}
	return url.PathEscape(string(runs[0].RunID))
}

// resumeInterrupt resumes the interrupt q of a thread with a new run.
func (h *harness) resumeInterrupt(status int, run string, thread event.ThreadID) httpResponse {
	h.t.Helper()
	return h.must(status, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,%s}`, run, thread, resumesQ))
}

// interruptIs checks the status of the only interrupt of a thread.
func (h *harness) interruptIs(thread event.ThreadID, status string) {
	h.t.Helper()
	h.has(h.get("/v1/threads/"+url.PathEscape(string(thread))), "interrupts.#.status", `["`+status+`"]`)
}

var threadOfX = childrun.CallOf("x").Thread("t")

func TestRunTimesOutAfterItsFirstHostHasGotIt(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.has(h.enqueue("a", "t", `,"timeoutMs":3600000`), "timeoutMs", "3600000", "timeoutAt", "")
	h.node.elapse(2 * time.Hour)
	h.claimOne("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x","agent":"n"}]}`)
	h.host(204, 1, "a/wait", `{"calls":["x"]}`)
	h.node.elapse(59 * time.Minute)
	if r := h.node.apply(command.TimeOut{Run: "a"}); r.Refusal == nil {
		t.Error("an early verdict was applied")
	}
	h.node.elapse(time.Minute)
	for _, run := range []string{"a", childOf("t", "x")} {
		h.shows(run, "status", `"failed"`, "error.code", `"run_timeout"`, "stoppedBy", `"timeout"`)
	}

	retry := h.retry("a")
	h.shows(retry, "timeoutMs", "3600000", "timeoutAt", "", "stoppedBy", "")
	h.claimOne("")
	h.has(h.host(200, 1, retry+"/calls", callX), "calls.0.ended", "false")
	h.shows(h.claimOne("n"), "retryOf", `"`+string(threadOfX)+`"`)
	h.node.elapse(time.Hour)
	h.shows(retry, "cancelRequested", "true")
}

func TestTimedOutRunFailsWhateverItsHostDoes(t *testing.T) {
	t.Parallel()
	enforce := func(h *harness) { h.node.commit(command.EnforceCancel{Run: "a", Epoch: 1, MaxBytes: 1 << 20}) }
	writes := func(terminal string) func(*harness) {
		return func(h *harness) { h.problem(409, "run_ended", "POST", "/v1/runs/a/events", terminal, "Run-Epoch", "1") }
	}
	for name, react := range map[string]func(*harness){
		"hangs":    enforce,
		"is lost":  func(h *harness) { h.node.expire("a") },
		"sleeps":   func(h *harness) { h.host(204, 1, "a/wait", `{"message":true}`) },
		"cancels":  writes(`[{"type":"TOOL_CALL_END","toolCallId":"c"},` + cancelled + "]"),
		"finishes": writes(`[{"type":"TOOL_CALL_END","toolCallId":"c"},` + finished() + "]"),
		"throws":   writes(agentFailed),
	} {
		t.Run(name, func(t *testing.T) {
			h := start(t)
			h.enqueue("a", "t", `,"timeoutMs":60000`)
			h.claimOne("")
			h.end("a", `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"}`)
			h.node.elapse(time.Minute)
			h.has(h.must(200, "POST", "/v1/cancels", `{"holder":"h"}`), "runs.#.runId", `["a"]`)
			react(h)
			h.shows("a", "status", `"failed"`, "error.code", `"run_timeout"`)
			h.has(h.get("/v1/threads/t"), "messages.@reverse.0.content", `"{\"status\":\"interrupted\",\"reason\":\"timeout\"}"`)
		})
	}
}

func TestTimeoutOfAWriterWithoutAClaim(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("held", "t", `,"holder":"h","timeoutMs":60000`)
	h.enqueue("bare", "u", `,"timeoutMs":60000`)
	h.append("bare", custom(1))
	h.node.elapse(time.Minute)
	h.has(h.get("/v1/runs"), "runs.#.stoppedBy", `["timeout","timeout"]`)
	for _, wrong := range []string{"0", "1.5", `"1"`, fmt.Sprint(event.MaxTimeoutMs + 1)} {
		h.must(400, "POST", "/v1/runs", `{"timeoutMs":`+wrong+"}")
	}
}

func TestCancelReachesAnInterruptFromBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	h := serve(t, newNode(t, command.LevelRetries))
	h.enqueue("a", "t", "")
	h.claimOne("")
	h.host(200, 1, "a/calls", callX)
	h.end(h.claimOne(""), raisesInterrupt)
	h.node.commit(command.RaiseLevel{Level: command.LevelEndings})
	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.interruptIs(threadOfX, "cancelled")
}

// calledWith returns a node on which the run a waits for its call x, and a host has the child.
func calledWith(t *testing.T, options string) (h *harness, child string) {
	t.Helper()
	h = start(t)
	h.enqueue("a", "t", "")
	h.claimOne("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x","agent":"n"`+options+`}]}`)
	h.host(204, 1, "a/wait", `{"calls":["x"]}`)
	return h, h.claimOne("n")
}

func TestCallTimesOutWhileItsChildIsInterrupted(t *testing.T) {
	t.Parallel()
	h, child := calledWith(t, `,"timeoutMs":3600000`)
	h.end(child, raisesInterrupt)
	h.node.elapse(59 * time.Minute)
	h.shows("a", "wait.for", `"calls"`)
	h.node.elapse(time.Minute)
	h.claimOne("")
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.code", `"step_timeout"`)
	h.resumeInterrupt(409, "late", threadOfX)

	h.host(200, 2, "a/events", agentFailed)
	retry := h.retry("a")
	h.claimOne("")
	h.has(h.host(200, 1, retry+"/calls", callX), "calls.0.ended", "false")
	h.end(h.claimOne("n"), raisesInterrupt)
	h.node.elapse(59 * time.Minute)
	h.resumeInterrupt(201, "answer", threadOfX)
	h.node.elapse(time.Minute)
	h.has(h.host(200, 1, retry+"/calls", callX), "calls.0.code", `"step_timeout"`, "calls.0.runId", `"answer"`)
	h.interruptIs(threadOfX, "cancelled")

	h.end(retry, agentFailed)
	retry = h.retry(retry)
	h.claimOne("")
	h.host(200, 1, retry+"/calls", callX)
	h.end(h.claimOne("n"), `{"type":"RUN_FINISHED","result":7}`)
	h.has(h.host(200, 1, retry+"/calls", callX), "calls.0.value", "7")
}

func TestRetryDoesNotWaitForAChildThatIgnoresItsTimeout(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", `,"timeoutMs":60000`)
	h.claimOne("")
	h.host(200, 1, "a/calls", `{"calls":[{"key":"x","agent":"n"}]}`)
	h.host(204, 1, "a/wait", `{"calls":["x"]}`)
	child := h.claimOne("n")
	h.node.elapse(time.Minute)
	retry := h.retry("a")
	h.shows(child, "error.code", `"run_timeout"`)
	h.claimOne("")
	h.host(200, 1, retry+"/calls", callX)
	h.claimOne("n")
}

func TestExpiredInterruptEndsItsCall(t *testing.T) {
	t.Parallel()
	h, child := calledWith(t, "")
	expiresAt := time.UnixMilli(int64(h.node.run("a").StartedAt)).Add(time.Hour).UTC().Format(time.RFC3339Nano)
	h.end(child, `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"other","reason":"r"},{"id":"q","reason":"r","expiresAt":"`+expiresAt+`"}]}}`)
	h.node.elapse(59 * time.Minute)
	h.shows("a", "wait.for", `"calls"`)
	h.node.elapse(time.Minute)
	h.claimOne("")
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.code", `"question_expired"`, "calls.0.cause.code", `"question_expired"`)
	h.has(h.get("/v1/threads/"+child), "interrupts.#.status", `["cancelled","expired"]`)
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs",
		`{"threadId":"`+string(childrun.CallOf("x").Thread("t"))+`","input":{"resume":[{"interruptId":"q","status":"cancelled"}]}}`)
}

func TestDeletingTheEvidenceOfAChildEndsItsCall(t *testing.T) {
	t.Parallel()
	h, child := calledWith(t, "")
	const raises = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`
	h.end(child, raises)
	for _, decision := range [][2]string{{"failed", agentFailed}, {"again", raises}} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+decision[0]+`","threadId":"`+string(childrun.CallOf("x").Thread("t"))+`",`+resumesQ+"}")
		h.must(200, "POST", "/v1/runs/"+decision[0]+"/events", decision[1])
	}
	h.claimOne("")
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.ended", "false")
	h.must(204, "DELETE", "/v1/runs/failed", "")
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.ended", "true")
}

func TestRetryAfterATimeoutNeedsForceIfAChildCleansUp(t *testing.T) {
	t.Parallel()
	h := start(t)
	key := event.StepKey("a", "call#1")
	h.enqueue("a", "t", `,"timeoutMs":60000`)
	h.claimOne("")
	h.end("a", records(`{"begin":"call#1"}`))
	h.host(200, 1, "a/calls", `{"calls":[{"key":"`+key+`","agent":"n"}]}`)
	h.host(204, 1, "a/wait", `{"calls":["`+key+`"]}`)
	child := h.claimOne("n")
	h.host(200, 1, child+"/calls", `{"calls":[{"key":"d","agent":"cleanup","defer":{}}]}`)
	h.node.elapse(time.Minute)
	refused := func() {
		t.Helper()
		h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", ""), "reason", `"cleaned_up"`, "childRunId", `"`+string(childrun.CallOf(key).Thread("t"))+`"`)
	}
	refused() // the child has not stopped yet
	h.problem(409, "run_ended", "POST", "/v1/runs/"+child+"/events", cancelled, "Run-Epoch", "1")
	refused() // its cleanup is ready
	h.claimOne("cleanup")
	refused()
}

func TestOnlyTheCallerGetsTheCauseOfAFailure(t *testing.T) {
	t.Parallel()
	for failure, cause := range map[string]string{
		`{"name":"E","message":"secret","stack":"s","status":429,"class":"m:E"}`: `{"name":"E","message":"secret","status":429,"class":"m:E"}`,
		`{"name":"StepFailed","message":"m","cause":{"message":"secret"}}`:       `{"message":"secret"}`,
	} {
		h, child := calledWith(t, "")
		h.end(child, records(`{"failure":`+failure+"}")+`{"type":"RUN_ERROR","message":"The agent failed.","code":"quota"}`)
		h.claimOne("")
		h.has(h.host(200, 2, "a/calls", callX), "calls.0.cause", cause, "calls.0.code", `"quota"`, "calls.0.error", `"the child has failed: The agent failed."`)
		for _, path := range []string{"", "/events"} {
			if got := h.get("/v1/runs/" + child + path); strings.Contains(string(got.body), "secret") {
				t.Errorf("a reader gets %s", got)
			}
		}
	}
}

func TestChildThatIsResumedAgainDecidesTheCall(t *testing.T) {
	t.Parallel()
	h := withInterruptedChild(t)
	h.resumeInterrupt(201, "first", threadOfX)
	h.end(h.claimOne(""), agentFailed)
	h.claimOne("")
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.runId", `"first"`, "calls.0.ended", "true")
	h.resumeInterrupt(201, "second", threadOfX)
	h.end(h.claimOne(""), `{"type":"RUN_FINISHED","result":7}`)
	h.has(h.host(200, 2, "a/calls", callX), "calls.0.value", "7")
}

func TestCancelClosesTheInterruptsOfChildren(t *testing.T) {
	t.Parallel()
	cancel := func(h *harness) {
		h.node.elapse(0)
		h.must(202, "POST", "/v1/runs/a/cancel", "")
	}
	for name, play := range map[string]func(h *harness, child string){
		"pending":        func(h *harness, child string) { h.end(child, raisesInterrupt); cancel(h) },
		"asked after it": func(h *harness, child string) { cancel(h); h.end(child, raisesInterrupt) },
		"by a next message": func(h *harness, child string) {
			h.end(child, raisesInterrupt)
			h.enqueue("b", "t", `,"onBusy":"interrupt"`)
		},
		"opened again": func(h *harness, child string) {
			h.end(child, raisesInterrupt)
			h.resumeInterrupt(201, "answer", threadOfX)
			h.claimOne("n")
			cancel(h)
			h.end("answer", cancelled)
		},
		"opened again when the caller is deleted": func(h *harness, child string) {
			h.end(child, raisesInterrupt)
			h.resumeInterrupt(201, "answer", threadOfX)
			h.claimOne("n")
			cancel(h)
			h.must(204, "DELETE", "/v1/runs/a", "")
			h.end("answer", cancelled)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, child := calledWith(t, "")
			play(h, child)
			h.interruptIs(threadOfX, "cancelled")
			h.resumeInterrupt(409, "late", threadOfX)
			h.shows(child, "status", `"waiting"`, "stoppedBy", `"caller"`)
		})
	}
}

func TestCancelReachesBelowEndedChildren(t *testing.T) {
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		h, child := calledWith(t, "")
		h.host(200, 1, child+"/calls", `{"calls":[{"key":"open","agent":"g"},{"key":"asks","agent":"q"},{"key":"fails","agent":"f"}]}`)
		h.end(h.claimOne("q"), raisesInterrupt)
		h.end(h.claimOne("f"), agentFailed)
		if h.end(child, finished()); deleted {
			h.must(204, "DELETE", "/v1/runs/"+child, "")
		}
		h.node.elapse(0)
		h.must(202, "POST", "/v1/runs/a/cancel", "")
		h.shows(childOf(threadOfX, "open"), "status", `"cancelled"`)
		h.interruptIs(childrun.CallOf("asks").Thread(threadOfX), "cancelled")
		if !deleted {
			h.shows(h.retry(childOf(threadOfX, "fails")), "status", `"cancelled"`)
		}
	}
}

func TestCancelReachesOnlyTheChildrenThatARunContinues(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range []struct{ id, end string }{{"before", finished()}, {"asks", raisesInterrupt}, {"failed", agentFailed}} {
		if run.id == "failed" {
			h.resumeInterrupt(201, run.id, "t")
		} else {
			h.enqueue(run.id, "t", "")
		}
		h.claimOne("")
		h.host(200, 1, run.id+"/calls", `{"calls":[{"key":"`+run.id+`","agent":"n"}]}`)
		h.end(run.id, run.end)
	}
	h.resumeInterrupt(201, "again", "t")
	h.must(202, "POST", "/v1/runs/again/cancel", "")
	h.shows(childOf("t", "before"), "status", `"running"`)
	h.shows(childOf("t", "asks"), "status", `"cancelled"`)
	h.shows(childOf("t", "failed"), "status", `"cancelled"`)
}

const defers = `{"calls":[{"key":"clean","agent":"clean","timeoutMs":60000,"input":{"n":12345678901234567890},"defer":{}},
		{"key":"refund","agent":"refund","defer":{"on":["cancelled"]}}]}`

func TestDeferredChildrenFollowEachEnd(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for status, end := range map[string]func(*harness){
		"completed": func(h *harness) { h.end("a", finished()) },
		"waiting":   func(h *harness) { h.end("a", raisesInterrupt) },
		"failed":    func(h *harness) { h.end("a", agentFailed) },
		"lost":      func(h *harness) { h.node.expire("a") },
		"cancelled": func(h *harness) {
			h.host(204, 1, "a/wait", `{"message":true}`)
			h.must(202, "POST", "/v1/runs/a/cancel", "")
		},
	} {
		t.Run(status, func(t *testing.T) {
			h := start(t)
			h.enqueue("a", "t", `,"takeoverMs":1000`)
			h.claimOne("")
			for range 2 {
				h.has(h.host(200, 1, "a/calls", defers), "calls.#.error", "[]")
			}
			h.node.elapse(time.Hour)
			h.has(h.get("/v1/runs?wait=caller"), "runs.#.takeoverMs", "[null,null]", "runs.#.timeoutAt", "[]", `runs.#(agent=="refund").deferOn`, `["cancelled"]`)
			h.has(h.claim(`,"agent":"clean"`), "runs", "[]")
			end(h)
			h.must(204, "DELETE", "/v1/runs/a", "")
			h.has(h.claim(`,"agent":"clean"`), "runs.#.callerStatus", `["`+status+`"]`)
			if status == "cancelled" {
				h.claimOne("refund")
			} else {
				h.shows(childOf("t", "refund"), "ended", "true", "skipped", "true")
			}
			h.node.elapse(time.Minute)
			h.shows(childOf("t", "clean"), "stoppedBy", `"timeout"`)
		})
	}
}

func TestCancelSparesTheCleanupOfAChild(t *testing.T) {
	t.Parallel()
	h, child := calledWith(t, "")
	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.host(200, 1, child+"/calls", defers)
	h.end(child, cancelled)
	refund := h.claimOne("refund")
	h.has(h.host(200, 1, refund+"/calls", callX), "calls.0.ended", "false")
	h.end(refund, raisesInterrupt)
	h.resumeInterrupt(201, "answer", childrun.CallOf("refund").Thread(threadOfX))
	h.has(h.claim(`,"agent":"refund"`), "runs.#.callerStatus", `["cancelled"]`)
}

func TestWrongDeferIsTheErrorOfItsCall(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claimOne("")
	large := `"input":{"x":"` + strings.Repeat("x", event.MaxDeferredBytes) + `"},"defer":{}`
	for _, fields := range []string{`"defer":{"on":[]}`, `"defer":{"on":["running"]}`, `"defer":{"on":"failed"}`, `"defer":{"when":1}`, `"defer":true`, large} {
		h.has(h.host(200, 1, "a/calls", `{"calls":[{"key":"x",`+fields+`}]}`), "calls.0.ended", "true")
	}
	h.has(h.get("/v1/runs?callerRunId=a"), "runs", "[]")
}

// withFailedResume returns a node on which the run b has resumed the interrupt q, has deferred children, and has failed.
func withFailedResume(t *testing.T, calls string) *harness {
	t.Helper()
	h := start(t)
	h.enqueue("a", "t", "")
	h.end(h.claimOne(""), raisesInterrupt)
	h.resumeInterrupt(201, "b", "t")
	h.claimOne("")
	h.host(200, 1, "b/calls", calls)
	h.end("b", agentFailed)
	return h
}

func TestRetryDefersAgain(t *testing.T) {
	t.Parallel()
	h := withFailedResume(t, defers)
	h.interruptIs("t", "resolved")
	retry := h.retry("b") // no host has got the cleanup
	h.has(h.claim(`,"agent":"clean"`), "runs", "[]")
	h.claimOne("")
	h.host(200, 1, retry+"/calls", defers) // the steps were cut off
	h.has(h.get("/v1/runs?wait=caller"), "runs.#", "2")
	h.end(retry, agentFailed)

	h.has(h.claim(`,"agent":"clean"`), "runs.#.input.n", "[12345678901234567890]")
	h.node.elapse(0)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/"+retry+"/retry", ""), "reason", `"cleaned_up"`)
	forced := decodeResponse[event.Run](t, h.must(201, "POST", "/v1/runs/"+retry+"/retry", `{"force":true}`))
	h.must(202, "POST", "/v1/runs/"+string(forced.RunID)+"/cancel", "")
	h.shows(h.claimOne("clean"), "callerRunId", `"`+string(forced.RunID)+`"`, "timeoutMs", "60000")
	h.claimOne("refund")
	h.interruptIs("t", "resolved")
}

// The step does not wait for its child, so the end of that child is no failure of the step.
func TestRetryAfterATimeoutInTheStepThatDefers(t *testing.T) {
	t.Parallel()
	timedOut := func(on string) *harness {
		h := start(t)
		h.enqueue("a", "t", `,"timeoutMs":60000`)
		h.claimOne("")
		h.end("a", records(`{"begin":"refund#1"}`))
		h.host(200, 1, "a/calls", `{"calls":[{"key":"`+event.StepKey("a", "refund#1")+`","agent":"refund","defer":{"on":["`+on+`"]}}]}`)
		h.node.elapse(time.Minute)
		h.node.expire("a")
		h.shows("a", "error.code", `"run_timeout"`)
		return h
	}
	timedOut("cancelled").must(201, "POST", "/v1/runs/a/retry", "")
	timedOut("failed").must(201, "POST", "/v1/runs/a/retry", "") // no host has got the cleanup

	h := timedOut("failed")
	h.end(h.claimOne("refund"), `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"refund"}`+"\n"+agentFailed)
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/a/retry", ""), "reason", `"cleaned_up"`)
	h.has(h.must(201, "POST", "/v1/runs/a/retry", `{"force":true}`), "keptFailures", "")
}

// The decision was for the first interrupt, and nobody has seen the second.
func TestRetryRepeatsNoDecisionOnAnInterruptThatWasRaisedAgain(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.end(h.claimOne(""), raisesInterrupt)
	h.enqueue("again", "t", "")
	h.claimOne("")
	h.must(201, "POST", "/v1/runs", `{"runId":"b","threadId":"t","onBusy":"enqueue",`+resumesQ+"}")
	h.end("again", raisesInterrupt)
	h.end(h.claimOne(""), agentFailed)
	h.interruptIs("t", "cancelled")
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs/b/retry", "")
}

func TestNextMessageLearnsOfAToolWhoseDecisionHasStayed(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.play("t", "a call:c:{} ask:q:c")
	h.resumeInterrupt(201, "b", "t")
	h.claimOne("")
	h.host(200, 1, "b/calls", defers)
	h.end("b", records(`{"begin":"tool:c#1"}`)+cancelled)
	h.resumeInterrupt(409, "again", "t")
	h.enqueue("next", "t", "")
	h.has(h.get("/v1/runs/next/records?earlier=true"), "earlier.#.name", `["tool:c#1"]`)
}

func TestSecondResumeDefersItsOwnChild(t *testing.T) {
	t.Parallel()
	const refund = `{"calls":[{"key":"refund","agent":"refund","defer":{"on":["cancelled"]}}]}`
	h := withFailedResume(t, refund)
	h.resumeInterrupt(201, "c", "t")
	h.claimOne("")
	for range 2 {
		h.host(200, 1, "c/calls", refund)
	}
	h.end("c", cancelled)
	h.shows(h.claimOne("refund"), "callerRunId", `"c"`)
}

func TestSecondResumeGetsTheChildrenOfFinishedSteps(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"refund#1", "tool:c#1/refund#1"} {
		h := start(t)
		h.play("t", "a call:c:{} ask:q:c")
		h.resumeInterrupt(201, "b", "t")
		h.claimOne("")
		refund := `{"calls":[{"key":"` + event.StepKey("b", name) + `","agent":"refund","input":{"order":7},"defer":{"on":["cancelled"]}}]}`
		h.host(200, 1, "b/calls", refund)
		h.end("b", records(`{"begin":"tool:c#1"}`, `{"begin":"`+name+`"}`, `{"step":"`+name+`","value":null}`, `{"step":"tool:c#1","value":null}`)+agentFailed)
		for _, run := range []string{"c", "d"} {
			h.resumeInterrupt(201, run, "t")
			h.claimOne("")
			for range 2 {
				h.get("/v1/runs/" + run + "/records?earlier=true")
			}
			h.has(h.get("/v1/runs?wait=caller"), "runs.#.callerRunId", `["`+run+`"]`)
			h.end(run, map[string]string{"c": agentFailed, "d": cancelled}[run])
		}
		h.has(h.claim(`,"agent":"refund"`), "runs.#.callerRunId", `["d"]`, "runs.#.input.order", "[7]")
	}
}
