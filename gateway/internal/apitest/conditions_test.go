package apitest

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

func TestWritesThatOnlyCreate(t *testing.T) {
	t.Parallel()
	h := start(t)
	ifNew := func(headers ...string) []string {
		return append(headers, "If-None-Match", "*", "Content-Type", "application/json")
	}
	numbered := func(seq string) []string {
		return ifNew("Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", seq)
	}
	for range 2 { // a repeated request gets its first response
		h.has(h.must(201, "POST", "/v1/runs", `{"runId":"a","holder":"h"}`, ifNew("Idempotency-Key", "k")...), "epoch", "1")
		h.has(h.must(200, "POST", "/v1/runs/b/events", started(), numbered("0")...), "tail", "1")
	}
	h.must(201, "POST", "/v1/runs", `{}`, ifNew()...)
	h.problem(412, "precondition_failed", "POST", "/v1/runs", `{"runId":"a","holder":"h"}`, ifNew("Idempotency-Key", "other")...)
	h.problem(412, "precondition_failed", "POST", "/v1/runs", `{"runId":"b"}`, ifNew()...)
	h.problem(412, "precondition_failed", "POST", "/v1/runs/b/events", custom(1), numbered("1")...)
	h.problem(412, "precondition_failed", "POST", "/v1/runs/b/replay", started()+"\n"+finished(), ifNew()...)
	h.problem(412, "precondition_failed", "PATCH", "/v1/runs/b", `{"metadata":{"a":1}}`, ifNew()...)
	h.must(200, "PATCH", "/v1/runs/b", `{"metadata":{"a":1}}`, "If-None-Match", `"other"`)

	for path, body := range map[string]string{"/v1/schedules/s": `{"cron":"@daily"}`, "/v1/stream/s": started(), "/v1/stream/runs/s": started()} {
		h.must(201, "PUT", path, body, ifNew()...)
		h.problem(412, "precondition_failed", "PUT", path, body, ifNew()...)
		h.problem(412, "precondition_failed", "DELETE", path, "", ifNew()...)
	}
	h.must(204, "DELETE", "/v1/schedules/s", "")
	h.must(201, "PUT", "/v1/schedules/s", `{"cron":"@daily"}`, ifNew()...)

	for _, path := range []string{"/v1/stream/s", "/v1/stream/runs/s"} {
		ifChanged := []string{"If-None-Match", h.get(path).header.Get("ETag"), "Content-Type", "application/json"}
		h.problem(412, "precondition_failed", "POST", path, custom(1), ifChanged...)
		h.must(204, "POST", path, custom(1), "If-None-Match", `"other:0:1"`, "Content-Type", "application/json")
		h.must(204, "POST", path, custom(2), ifChanged...)
		h.must(201, "PUT", path+"2", "", ifChanged...)
	}
}

func TestConditionsOfRepeatedWrites(t *testing.T) {
	t.Parallel()
	at := func(tail string, headers ...string) []string {
		return append(headers, "Expected-Offset", tail, "Content-Type", "application/json")
	}
	numbered := func(tail, seq string, headers ...string) []string {
		return at(tail, append(headers, "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", seq)...)
	}
	h := start(t)
	for _, path := range []string{"/v1/stream/s", "/v1/stream/runs/r"} {
		h.must(404, "PUT", path, started(), at("1")...)
		h.must(201, "PUT", path, started(), at("0", "If-None-Match", "*")...)
		etag := h.get(path).header.Get("ETag")
		h.problem(409, "offset_conflict", "POST", path, custom(1), numbered("0", "0")...)
		h.must(200, "POST", path, custom(1), numbered("1", "0", "If-Match", etag)...)
		h.must(204, "POST", path, custom(1), numbered("1", "0", "If-Match", etag)...)
		h.problem(409, "offset_conflict", "POST", path, custom(2), numbered("1", "1")...)
		h.problem(412, "precondition_failed", "POST", path, custom(2), at("2", "If-Match", etag)...)
		h.must(200, "POST", path, finished(), numbered("2", "1", "Stream-Closed", "true")...)
		h.must(204, "POST", path, finished(), numbered("2", "1", "Stream-Closed", "true")...)
		h.has(h.get(path), "#", "3")
	}
	h.problem(409, "offset_conflict", "DELETE", "/v1/runs/r", "", at("2")...)
	h.must(204, "DELETE", "/v1/runs/r", "", at("3")...)
	h.must(201, "PUT", "/v1/schedules/s", `{"cron":"@daily"}`, "If-None-Match", "*")
}
