package apitest

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
)

const deniedDecision = `"status":"resolved","payload":{"approved":false}`

func havingSeen(count string) string { return `,"metadata":{"runlog.seenDecisions":` + count + `}` }

func TestInterruptListsItsEarlierDecisions(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/asks/events", turnIn("t", "", raising("Refund?", "", "")))
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", approved, turnFails))
	h.must(200, "POST", "/v1/runs/other/events", turnIn("t", "", turnFails))
	h.must(201, "POST", "/v1/runs", `{"runId":"stopped","agent":"a",`+resumeIn("t", `"status":"cancelled"`)[1:])
	h.do("POST", "/v1/runs/stopped/cancel", "")
	lists := func(status, verdict string) {
		t.Helper()
		for _, path := range []string{"/v1/threads/t", "/v1/interrupts?status=" + status} {
			h.has(h.get(path), "interrupts.0.verdict", verdict,
				"interrupts.0.earlierDecisions.#.[runId,runStatus,verdict,begun]", `[["pays","failed","approved",true],["stopped","cancelled","cancelled",false]]`)
		}
	}
	lists("pending", "")
	h.must(200, "POST", "/v1/runs/denies/events", turnIn("t", deniedDecision, turnEnds))
	lists("resolved", `"denied"`)

	// A new interrupt with the id has no past.
	h.must(200, "POST", "/v1/runs/again/events", turnIn("t", "", raising("Another?", "", "")))
	h.has(h.get("/v1/threads/t"), "interrupts.0.earlierDecisions", "")
}

// A node reads a thread only back to the oldest interrupt that was asked for. Older ones must still get their own decisions.
func TestOlderInterruptsKeepTheirEarlierDecisions(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, id := range []string{"a", "b", "c"} {
		raises := strings.Replace(raising("Refund?", "", ""), `"q"`, strconv.Quote(id), 1)
		h.must(200, "POST", "/v1/runs/asks-"+id+"/events", turnIn("t", "", raises))
		fails := strings.Replace(turnIn("t", approved, turnFails), `"q"`, strconv.Quote(id), 1)
		h.must(200, "POST", "/v1/runs/pays-"+id+"/events", fails)
	}
	const decisions = "interrupts.#.earlierDecisions.#.runId"
	h.has(h.get("/v1/interrupts?limit=1"), decisions, `[["pays-c"]]`)
	h.must(200, "POST", "/v1/runs/again-a/events", strings.Replace(turnIn("t", approved, turnFails), `"q"`, `"a"`, 1))
	h.has(h.get("/v1/interrupts"), decisions, `[["pays-c"],["pays-b"],["pays-a","again-a"]]`)
	h.has(h.get("/v1/threads/t"), decisions, `[["pays-a","again-a"],["pays-b"],["pays-c"]]`)
}

func TestVerdictsOfPayloads(t *testing.T) {
	t.Parallel()
	h := start(t)
	for n, c := range [][2]string{
		{`true`, `"approved"`}, {`{"approved":"false"}`, `"denied"`}, {`{"type":"reject"}`, `"denied"`}, {`"yes"`, ""},
		{`{"decisions":[{"type":"approve"},{"type":"edit"}]}`, `"approved"`}, {`{"decisions":[{"type":"approve"},{"type":"reject"}]}`, `"mixed"`},
	} {
		thread := fmt.Sprint("t", n)
		h.must(200, "POST", "/v1/runs/"+thread+"/events", turnIn(thread, "", raising("Refund?", "", "")))
		h.must(201, "POST", "/v1/runs", resumeIn(thread, `"status":"resolved","payload":`+c[0]))
		h.has(h.get("/v1/threads/"+thread), "interrupts.0.verdict", c[1])
	}
}

func TestDecisionNeedsAllEarlierOnes(t *testing.T) {
	t.Parallel()
	h := start(t)
	isRefused := func(decision string) {
		t.Helper()
		h.has(h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", decision)), "interruptStatus", `"reopened"`)
	}
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/denies/events", turnIn("t", deniedDecision+havingSeen("0"), turnFails))
	for _, count := range []string{"0", "2", `"1"`, "null"} {
		isRefused(approved + havingSeen(count))
	}
	isRefused(deniedDecision + havingSeen("0"))

	// A repeated request gets its run, and a retry repeats its decision, although the interrupt has reopened by then.
	request := `{"agent":"a",` + resumeIn("t", approved+havingSeen("1"))[1:]
	run := string(decodeResponse[event.Run](t, h.must(201, "POST", "/v1/runs", request, "Idempotency-Key", "k")).RunID)
	h.must(200, "POST", "/v1/runs/"+run+"/lease", `{"holder":"h","agent":"a"}`)
	h.must(200, "POST", "/v1/runs/"+run+"/events", agentFailed, "Run-Epoch", "1")
	h.has(h.do("POST", "/v1/runs", request, "Idempotency-Key", "k"), "runId", `"`+run+`"`)
	retry := h.retry(run)
	h.has(h.get("/v1/threads/t"), "interrupts.0.byRunId", `"`+retry+`"`)
}

// The deletion takes a decision out of the list, so the interrupt looks as an old tab has seen it.
func TestDeletedDecisionLetsNoOldTabCount(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/denies/events", turnIn("t", deniedDecision, turnFails))
	h.must(204, "DELETE", "/v1/runs/denies", "")
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", approved+havingSeen("0")))
}

func TestReopeningBetweenReviewAndProposal(t *testing.T) {
	t.Parallel()
	var h *harness
	reopen := sync.OnceFunc(func() { h.must(200, "POST", "/v1/runs/denies/events", turnIn("t", deniedDecision, turnFails)) })
	h = start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, reopen} })
	h.must(200, "POST", "/v1/runs/asks/events", refundInterrupt("t", ""))
	h.has(h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", approved+havingSeen("0"))), "interruptStatus", `"reopened"`)
}

// Each step reads the lists, so that the next one meets their caches.
func TestListsFollowTheOutcomeOfACall(t *testing.T) {
	t.Parallel()
	h := start(t)
	counts := func(ofRuns, ofThread string) {
		t.Helper()
		h.has(h.get("/v1/runs?summary=true"), "runs.#.[summary.toolCalls,summary.failedToolCalls]", ofRuns)
		h.has(h.get("/v1/threads?summary=true"), "threads.0.[summary.toolCalls,summary.failedToolCalls]", ofThread)
	}
	const declined = `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":"no","metadata":{"failed":true}}`
	h.must(200, "POST", "/v1/runs/asks/events", turnIn("t", "", largeRefund, interruptAbout("q", "c")))
	counts("[[1,0]]", "[1,0]")
	h.must(200, "POST", "/v1/runs/fails/events", turnIn("t", approved, declined, turnFails))
	counts("[[1,1],[1,1]]", "[1,1]")
	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", approved))
	counts("[[1,1],[1,1],[1,1]]", "[1,1]")
	h.must(200, "POST", "/v1/runs/pays/events", callResult)
	counts("[[1,0],[1,0],[1,0]]", "[1,0]")
	h.must(200, "POST", "/v1/runs/pays/events", turnEnds)
	counts("[[1,0],[1,0],[1,0]]", "[1,0]")
	h.must(204, "DELETE", "/v1/runs/pays", "")
	counts("[[1,1],[1,1]]", "[1,1]")
}
