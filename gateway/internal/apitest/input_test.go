package apitest

import (
	"fmt"
	"strings"
	"testing"
)

// Some editors on Windows write a byte-order mark at the start of a file.
func TestBodiesMayBeginWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	const bom = "\ufeff"
	h := start(t)
	h.must(200, "POST", "/v1/runs/r/events", bom+startIn("t"))
	h.must(200, "POST", "/v1/runs/r/events", bom+"["+custom(1)+"]\r\n")
	h.must(201, "POST", "/v1/runs", bom+`{"runId":"made"}`)
	h.must(200, "PATCH", "/v1/runs/r", bom+`{"metadata":{"a":1}}`)
	h.must(200, "POST", "/v1/threads/none/connect", bom+`{"threadId":"none"}`)
	h.must(201, "PUT", chat, bom+`{"a":1}`, asJSON...)
	if r := h.get(chat + "?offset=-1"); string(r.body) != `[{"a":1}]` {
		t.Errorf("JSON: %s", r)
	}
	h.must(201, "PUT", chat+"/text", bom+"as it is", asText...)
	if r := h.get(chat + "/text?offset=-1"); string(r.body) != bom+"as it is" {
		t.Errorf("text: %s", r)
	}
	if r := h.problem(400, "bad_request", "POST", "/v1/runs/r/events", "\xff\xfe{\x00}\x00"); !strings.Contains(string(r.body), "UTF-16") {
		t.Errorf("UTF-16: %s", r)
	}
}

func TestMisspelledFieldsAreNamed(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`)
	for _, c := range [][4]string{
		{"POST", "/v1/runs", "leaseMS", "leaseMs"},
		{"POST", "/v1/runs", "threadid", "threadId"},
		{"POST", "/v1/runs", "run_id", "runId"},
		{"POST", "/v1/runs", "parent-run-id", "parentRunId"},
		{"PATCH", "/v1/runs/r", "meta_data", "metadata"},
		{"POST", "/v1/runs/r/lease", "HOLDER", "holder"},
		{"PUT", "/v1/runs/r/lease", "lease_ms", "leaseMs"},
		{"POST", "/v1/runs/r/cancel", "withinMS", "withinMs"},
		{"POST", "/v1/locks/l", "wait_ms", "waitMs"},
		{"PUT", "/v1/cluster/retention", "max_age_ms", "maxAgeMs"},
		{"POST", "/v1/threads/t/connect", "thread_id", "threadId"},
	} {
		r := h.must(400, c[0], c[1], fmt.Sprintf(`{"holder":"h",%q:null}`, c[2]), "Run-Epoch", "1")
		if body := string(r.body); !strings.Contains(body, c[2]) || !strings.Contains(body, "called "+c[3]) {
			t.Errorf("%s %s with %s: %s", c[0], c[1], c[2], r)
		}
	}
}

// EventSource polyfills that cannot send headers put the last event id into the query.
func TestPolyfillsResume(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/r/events", startIn("t")+"\n"+custom(1)+"\n"+custom(2))
	for _, path := range []string{
		"/v1/runs/r/events?live=false&lastEventId=1", "/v1/runs/r/events?live=false&from=0&evs_last_event_id=1",
		"/v1/threads/t/events?live=false&lastEventId=0.2", "/v1/threads/t/events?live=false&last-event-id=c0.2",
	} {
		s := h.sse(path)
		if f := s.event(); f.data != custom(2) {
			t.Errorf("%s: went on with %+v", path, f)
		}
	}
	if f := h.sse("/v1/runs/r/events?live=false&lastEventId=").event(); f.id != "0" {
		t.Errorf("nothing seen yet: began with %+v", f)
	}
	h.problem(400, "bad_request", "GET", "/v1/runs/r/events?lastEventId=x", "", "Accept", "text/event-stream")
}

// No software can read a thread's cursor as a number. Stored cursors without the mark work, too.
func TestThreadCursorsAreNoNumbers(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/r/events", startIn("t")+strings.Repeat("\n"+custom(1), 9))
	for _, path := range []string{"/v1/threads/t", "/v1/threads/t/transcript", "/v1/threads/t/envelope"} {
		if got := h.get(path).json(t, "cursor"); got != "c0.10" {
			t.Errorf("%s: cursor %v", path, got)
		}
	}
	for _, after := range []string{"0.9", "c0.9"} {
		if f := h.sse("/v1/threads/t/events?after=" + after).event(); f.id != "c0.10" {
			t.Errorf("after %s: %+v", after, f)
		}
	}
	if got := h.problem(416, "offset_out_of_range", "GET", "/v1/threads/t/events?after=c0.11", "").json(t, "cursor"); got != "c0.10" {
		t.Errorf("beyond the end: cursor %v", got)
	}
}
