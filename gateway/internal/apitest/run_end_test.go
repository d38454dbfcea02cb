package apitest

import (
	"sync"
	"testing"
)

func TestWaitForTheEndOfARun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	h.has(h.get("/v1/runs/a?waitMs=1"), "status", `"running"`)
	h.problem(404, "run_not_found", "GET", "/v1/runs/none?waitMs=60000", "")
	h.problem(400, "bad_request", "GET", "/v1/runs/a?waitMs=1&at=1", "")

	var waiting sync.WaitGroup
	defer waiting.Wait()
	const result = `["\ud83d",12345678901234567890]`
	waiting.Go(func() { h.has(h.get("/v1/runs/a?waitMs=60000"), "status", `"completed"`, "result", result) })
	h.must(200, "POST", "/v1/runs/a/events", custom(1), "Run-Epoch", "1")
	h.end("a", `{"type":"RUN_FINISHED","result":`+result+`}`)
	h.has(h.get("/v1/runs/a?waitMs=60000"), "result", result)
}
