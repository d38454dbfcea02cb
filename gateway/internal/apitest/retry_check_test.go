package apitest

import "testing"

func TestTheCheckOfARetryWritesNothing(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.has(h.problem(409, "not_retryable", "GET", "/v1/runs/a/retry", ""), "reason", `"status"`)
	h.end("a", agentFailed)
	h.has(h.get("/v1/runs/a/retry"), "retriedAs", "")
	h.has(h.get("/v1/runs"), "runs.#.runId", `["a"]`)

	retry := h.retry("a")
	h.has(h.get("/v1/runs/a/retry"), "retriedAs", `"`+retry+`"`)
	h.claim("")
	h.end(retry, agentFailed)
	h.enqueue("b", "t", "")
	h.claim("")
	h.has(h.problem(409, "not_retryable", "GET", "/v1/runs/"+retry+"/retry", ""), "reason", `"thread_moved_on"`)
}
