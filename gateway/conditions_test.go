package gateway

import (
	"slices"
	"sync"
	"testing"
)

func TestConditionsOfStreams(t *testing.T) {
	t.Parallel()
	const message = `{"type":"CUSTOM","name":"n","value":1}`
	h := start(t)
	json := func(headers ...string) []string { return append(headers, "Content-Type", "application/json") }
	for _, path := range []string{"/v1/stream/account", "/v1/stream/runs/a:b,c"} {
		h.must(404, "PUT", path, "", json("If-Match", "*")...)
		h.must(201, "PUT", path, `[{"type":"RUN_STARTED"}]`, json("Expected-Offset", "0")...)
		stale := h.must(200, "GET", path, "").header.Get("ETag")
		next := h.must(204, "POST", path, message, json("If-Match", `"other", W/`+stale)...).header.Get("Stream-Next-Offset")
		for _, method := range []string{"POST", "DELETE"} {
			h.problem(412, "precondition_failed", method, path, message, json("If-Match", stale)...)
			h.problem(412, "precondition_failed", method, path, message, json("If-Match", `"other:0:2"`)...)
			h.has(h.problem(409, "offset_conflict", method, path, message, json("Expected-Offset", "1")...), "tail", "2")
		}
		numbered := json("Expected-Offset", next, "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")
		h.must(200, "POST", path, message, numbered...)
		h.must(204, "POST", path, message, numbered...)

		var writers sync.WaitGroup
		statuses := make([]int, 8)
		for i := range statuses {
			writers.Go(func() { statuses[i] = h.do("POST", path, message, json("Expected-Offset", "3")...).status })
		}
		writers.Wait()
		if slices.Sort(statuses); statuses[0] != 204 || statuses[1] != 409 {
			t.Errorf("%s: writers with one condition got %v", path, statuses)
		}
		h.must(204, "POST", path, `{"type":"RUN_FINISHED"}`, json("If-Match", "*")...)
		h.has(h.get(path), "#", "5")
		h.must(204, "DELETE", path, "", "If-Match", h.must(200, "HEAD", path, "").header.Get("ETag"))
	}
}

func TestConditionsOfRunsAndThreads(t *testing.T) {
	t.Parallel()
	const patch = `{"metadata":{"votes":1}}`
	h := start(t)
	h.problem(404, "run_not_found", "POST", "/v1/runs/a/events", startIn("t"), "If-Match", "*")
	h.append("a", startIn("t"))
	for _, path := range []string{"/v1/runs/a", "/v1/threads/t"} {
		h.problem(412, "precondition_failed", "PATCH", path, patch, "If-Match", `"stale"`)
		h.problem(412, "precondition_failed", "DELETE", path, "", "If-Match", "stale")
	}
	h.problem(409, "offset_conflict", "PATCH", "/v1/runs/a", patch, "Expected-Offset", "0")
	h.problem(409, "offset_conflict", "POST", "/v1/runs/a/cancel", "{}", "Expected-Offset", "2")
	h.problem(400, "bad_request", "PATCH", "/v1/threads/t", patch, "Expected-Offset", "0")
	h.has(h.get("/v1/changes"), "tail", "1")

	h.must(200, "PATCH", "/v1/threads/t", patch, "If-Match", "*")
	h.must(200, "PATCH", "/v1/runs/a", patch, "If-Match", "*", "Expected-Offset", "1")
	h.must(200, "POST", "/v1/runs/a/events", finished(), "If-Match", "*", "Expected-Offset", "1")
	h.must(204, "DELETE", "/v1/runs/a", "", "Expected-Offset", "2")
}
