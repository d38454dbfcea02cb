package apitest

import (
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// TestRetention: reads return the setting that was written. An invalid request changes nothing.
func TestRetention(t *testing.T) {
	t.Parallel()
	h := start(t)
	const path = "/v1/cluster/retention"
	if r := h.must(200, "GET", path, ""); string(r.body) != `{"maxAgeMs":null,"maxRuns":null}` {
		t.Errorf("at first: %s", r)
	}
	const set = `{"maxAgeMs":86400000,"maxRuns":1000}`
	h.must(200, "PUT", path, set)
	for body, name := range map[string]string{
		``: "maxAgeMs", `{"maxRuns":5}`: "maxAgeMs", `{"maxAge":86400000,"maxRuns":5}`: "maxAge", `{"maxAgeMs":null}`: "maxRuns",
		`{"maxAgeMs":30,"maxRuns":null}`: "maxAgeMs", `{"maxAgeMs":"30d","maxRuns":null}`: "maxAgeMs", `{"maxAgeMs":86400000.5,"maxRuns":null}`: "maxAgeMs",
		`{"maxAgeMs":null,"maxRuns":0}`: "maxRuns", `{"maxAgeMs":null,"maxRuns":-1}`: "maxRuns",
	} {
		if r := h.problem(400, "bad_request", "PUT", path, body); r.json(t, "name") != name {
			t.Errorf("%s: %s", body, r)
		}
	}
	if r := h.must(200, "GET", path, ""); string(r.body) != set {
		t.Errorf("afterwards: %s", r)
	}
}

// TestForgetAfterMs: the time must exceed a day, and a client that does not know it leaves it as it is.
func TestForgetAfterMs(t *testing.T) {
	t.Parallel()
	h := start(t)
	const path, limits = "/v1/cluster/retention", `{"maxAgeMs":null,"maxRuns":null`
	for _, bad := range []string{`86400000`, `0`, `-1`, `"7d"`} {
		h.problem(400, "bad_request", "PUT", path, limits+`,"forgetAfterMs":`+bad+`}`)
	}
	const set = `,"forgetAfterMs":86400001}`
	for _, c := range [][2]string{{set, set}, {`}`, set}, {`,"forgetAfterMs":null}`, `}`}} {
		h.must(200, "PUT", path, limits+c[0])
		if r := h.must(200, "GET", path, ""); string(r.body) != limits+c[1] {
			t.Errorf("after %s: %s", c[0], r)
		}
	}
}

// TestRetainMs: a run's own retention time is set when the run is created or by a patch. null removes it.
func TestRetainMs(t *testing.T) {
	t.Parallel()
	h := start(t)
	has := func(r httpResponse, want string) {
		t.Helper()
		if !strings.Contains(string(r.body), want) {
			t.Errorf("%s is not in %s", want, r)
		}
	}
	has(h.must(201, "POST", "/v1/runs", `{"runId":"r","retainMs":-1,"metadata":{"a":1}}`), `"retainMs":-1`)
	has(h.must(200, "PATCH", "/v1/runs/r", `{"retainMs":0}`), `"metadata":{"a":1},"retainMs":0`)
	has(h.must(200, "PATCH", "/v1/runs/r", `{"metadata":{"b":2}}`), `"metadata":{"a":1,"b":2},"retainMs":0`)
	if r := h.must(200, "PATCH", "/v1/runs/r", `{"retainMs":null}`); strings.Contains(string(r.body), "retainMs") {
		t.Errorf("still there: %s", r)
	}
	for _, bad := range []string{`-2`, `1.5`, `"30d"`, `true`, `3153600000001`, `-1.0`} {
		for _, r := range []httpResponse{h.problem(400, "bad_request", "PATCH", "/v1/runs/r", `{"retainMs":`+bad+`}`), h.problem(400, "bad_request", "POST", "/v1/runs", `{"retainMs":`+bad+`}`)} {
			has(r, `"name":"retainMs"`)
		}
	}
	h.problem(400, "bad_request", "PATCH", "/v1/runs/r", `{}`)
}

// TestThreadPurged: a reader whose next events were purged gets an error with the position at which to
// continue. A new reader gets the events that still exist.
func TestThreadPurged(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, id := range []string{"a", "b", "c"} {
		h.must(200, "POST", "/v1/runs/"+id+"/events", startIn("t")+"\n"+finished())
	}
	for _, id := range []event.RunID{"a", "b"} {
		h.must(200, "PATCH", "/v1/runs/"+string(id), `{"retainMs":0}`)
		h.node.commit(command.PurgeRun{Run: id})
	}
	for _, r := range []httpResponse{
		h.problem(410, "thread_purged", "GET", "/v1/threads/t/events?after=0.2&live=false", ""),
		h.problem(410, "thread_purged", "GET", "/v1/threads/t/events?live=false", "", "Last-Event-ID", "0.2"),
	} {
		if r.json(t, "after") != "1.0" || r.json(t, "next") != "2.0" { // the reader has all events of a
			t.Errorf("%s", r)
		}
	}
	for _, query := range []string{"after=2.0&", "after=0.0&", ""} {
		if r := h.must(200, "GET", "/v1/threads/t/events?"+query+"live=false", ""); !strings.Contains(string(r.body), "id: c2.2\n") {
			t.Errorf("%s: %s", query, r)
		}
	}
}

// TestCursorsIntoPurgedHistory: all reads and writes of a purged run fail with the same error.
func TestCursorsIntoPurgedHistory(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/r/events", started()+"\n"+custom(1)+"\n"+finished())
	h.must(200, "PATCH", "/v1/runs/r", `{"retainMs":0}`)
	h.node.commit(command.PurgeRun{Run: "r"})
	const sse, lines = "text/event-stream", "application/x-ndjson"
	for _, c := range []struct{ method, path, body, accept, cursor string }{
		{"GET", "/v1/runs/r", "", "", ""},
		{"GET", "/v1/runs/r?at=2", "", "", ""},
		{"GET", "/v1/runs/r/events?from=1", "", "", ""},
		{"GET", "/v1/runs/r/events?after=2", "", sse, ""},
		{"GET", "/v1/runs/r/events", "", sse, "1"},
		{"GET", "/v1/runs/r/events?join=snapshot", "", sse, ""},
		{"GET", "/v1/runs/r/events?from=3", "", lines, ""},
		{"GET", "/v1/runs/r/transcript?at=2", "", "", ""},
		{"GET", "/v1/runs/r/tools", "", "", ""},
		{"GET", "/v1/runs/r/state?at=1", "", "", ""},
		{"GET", "/v1/threads/r?head=r", "", "", ""},
		{"GET", "/v1/stream/runs/r?offset=-1", "", "", ""},
		{"GET", "/v1/stream/runs/r?offset=now&live=long-poll", "", "", ""},
		{"GET", "/v1/stream/runs/r?offset=-1&live=sse", "", "", ""},
		{"POST", "/v1/runs", `{"runId":"r"}`, "", ""},
		{"POST", "/v1/runs/r/events", custom(2), "", ""},
		{"POST", "/v1/runs/r/replay", started(), "", ""},
		{"POST", "/v1/runs/r/lease", `{"holder":"h"}`, "", ""},
		{"POST", "/v1/runs/r/cancel", `{}`, "", ""},
		{"PATCH", "/v1/runs/r", `{"retainMs":-1}`, "", ""},
		{"DELETE", "/v1/runs/r", "", "", ""},
	} {
		r := h.problem(410, "run_deleted", c.method, c.path, c.body, "Accept", c.accept, "Last-Event-ID", c.cursor)
		if r.json(t, "purged") != true {
			t.Errorf("%s %s: %s", c.method, c.path, r)
		}
	}
}

// A reader that stays connected gets the runs of a thread that was forgotten and has begun again. Its cursors rise, and it can
// continue at each of them.
func TestReaderOfAForgottenThread(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.node.commit(command.SetRetention{ForgetAfterMs: new(int64)})
	s, thread := h.sse("/v1/threads/t/events"), sha256.Sum256([]byte("t"))
	var last event.Ordinal
	for n, id := range []string{"a", "b", "c"} {
		begins := `{"type":"RUN_STARTED","threadId":"t","runId":"` + id + `"}`
		h.append(id, begins, custom(n), finished())
		first, second, _ := s.event(), s.event(), s.event()
		at, err := event.ParseThreadCursor(first.id)
		if err != nil || first.data != begins || n > 0 && at.Ordinal <= last {
			t.Fatalf("run %s begins with %+v after the ordinal %d", id, first, last)
		}
		if got := h.sse("/v1/threads/t/events?live=false&after=" + first.id).event(); got != second {
			t.Errorf("after %s comes %+v, want %+v", first.id, got, second)
		}
		last = at.Ordinal
		h.node.commit(command.DeleteThread{Thread: "t"})
		h.node.commit(command.ForgetPositions{Thread: [16]byte(thread[:])})
	}
}
