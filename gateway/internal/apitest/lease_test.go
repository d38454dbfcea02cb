package apitest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
)

const (
	leasePath = "/v1/runs/r/lease"
	eventPath = "/v1/runs/r/events"
)

// leasing is a gateway without a socket, so it also works with virtual time. It begins with the run r.
type leasing struct {
	*testNode
	g *gateway.Gateway
}

func startLeasing(t testing.TB, change ...func(*gateway.Config)) *leasing {
	t.Helper()
	n := newNode(t, event.LevelCurrent)
	n.left = 900 * time.Millisecond
	cfg := n.config()
	for _, f := range change {
		f(&cfg)
	}
	g, err := gateway.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l := &leasing{n, g}
	l.add("r", "h")
	return l
}

// add creates a run at epoch 1, with three events and the open message m.
func (l *leasing) add(id, holder string) {
	l.t.Helper()
	l.want(201, "POST", "/v1/runs", `{"runId":"`+id+`","holder":"`+holder+`","leaseMs":1000,"takeoverMs":60000}`, "")
	l.want(200, "POST", "/v1/runs/"+id+"/events", list(custom(1), `{"type":"TEXT_MESSAGE_START","messageId":"m"}`), "Run-Epoch: 1")
	l.proposed = nil
}

// expireLease ends the lease of r as the cluster does when nobody renews it.
func (l *leasing) expireLease() {
	l.t.Helper()
	run := l.run("r")
	l.commit(command.ExpireLease{Run: "r", Epoch: run.Epoch, Tail: run.Tail})
}

// runError ends a run, whatever it has left open.
const runError = `{"type":"RUN_ERROR","message":"gone"}`

// want sends a request and checks the status and some fields of the response ("name": JSON).
func (l *leasing) want(status int, method, path, body, headers string, fields ...string) {
	l.t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	for line := range strings.Lines(headers) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	l.g.ServeHTTP(w, r)
	if w.Code != status {
		l.t.Errorf("%s %s %s: %d %s, want %d", method, path, body, w.Code, w.Body, status)
		return
	}
	if status == http.StatusNoContent {
		return
	}
	var got map[string]json.RawMessage
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
		l.t.Fatalf("%s %s: %v: %s", method, path, err, w.Body)
	}
	for i := 0; i < len(fields); i += 2 {
		if string(got[fields[i]]) != fields[i+1] {
			l.t.Errorf("%s %s %s: %s is %s, want %s", method, path, body, fields[i], got[fields[i]], fields[i+1])
		}
	}
}

func TestAcquire(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(409, "POST", leasePath, `{"holder":"g"}`, "", "code", `"lease_held"`, "holder", `"h"`, "expiresInMs", "900")
	l.want(200, "POST", leasePath, `{"holder":"h","leaseMs":1000}`, "", "epoch", "2", "tail", "3", "expiresInMs", "900",
		"open", `{"messages":["m"],"toolCalls":[]}`)
	l.want(409, "POST", leasePath, `{"holder":"g","ifEpoch":1,"steal":true}`, "", "code", `"fenced"`, "currentEpoch", "2")
	for range 2 {
		l.want(200, "POST", leasePath, `{"holder":"g","ifEpoch":2,"steal":true}`, "Idempotency-Key: k", "epoch", "3")
	}
	l.want(404, "POST", "/v1/runs/x/lease", `{"holder":"g"}`, "", "code", `"run_not_found"`)
	l.left = 0
	l.want(200, "POST", leasePath, `{"holder":"g","leaseMs":5000}`, "", "expiresInMs", "5000")
	l.want(200, "POST", eventPath, runError, "Run-Epoch: 4")
	l.want(409, "POST", leasePath, `{"holder":"g"}`, "", "code", `"run_ended"`, "terminalOffset", "3")
	l.err = raftlog.ErrOutcomeUnknown
	l.want(504, "POST", leasePath, `{"holder":"g"}`, "", "code", `"outcome_unknown"`)
}

// An ended run shows its lease as it was at the end, so a program can see whether the run still had a host.
func TestEndedRunKeepsItsLastLease(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(200, "POST", eventPath, runError, "Run-Epoch: 1")
	l.want(200, "GET", "/v1/runs/r", "", "", "ended", "true", "lease", `{"holder":"h","leaseMs":1000,"state":"held"}`)
	l.want(200, "GET", "/v1/runs?lease=held", "", "", "runs", "[]")
}

func TestLeaseInput(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	for _, c := range [][4]string{
		{"POST", leasePath, `{}`, ""}, {"POST", leasePath, `{"holder":7}`, ""}, {"POST", leasePath, `{"holder":"."}`, ""},
		{"POST", leasePath, `{"holder":"h","leaseMs":999}`, ""}, {"POST", leasePath, `{"holder":"h","leaseMs":600001}`, ""},
		{"POST", leasePath, `{"holder":"h","waitMs":-1}`, ""}, {"POST", leasePath, `{"holder":"h","waitMs":60001}`, ""},
		{"POST", leasePath, `{"holder":"h","steal":true}`, ""}, {"POST", leasePath, `{"holder":"h","ifEpoch":"1"}`, ""},
		{"POST", leasePath, `[]`, ""}, {"POST", leasePath, `{"holder":"h"}`, "Idempotency-Key: ."},
		{"PUT", leasePath, `{}`, ""}, {"PUT", leasePath, `{"leaseMs":1}`, "Run-Epoch: 1"}, {"PUT", leasePath, `{}`, "Run-Epoch: x"},
		{"DELETE", leasePath, "", ""}, {"DELETE", leasePath + "?takeoverMs=86400001", "", "Run-Epoch: 1"}, {"DELETE", leasePath + "?takeoverMs=x", "", "Run-Epoch: 1"},
		{"PUT", "/v1/leases", `{"runs":[]}`, ""}, {"PUT", "/v1/leases", `{"holder":"h"}`, ""},
		{"PUT", "/v1/leases", `{"holder":"h","runs":[{"runId":"r"}]}`, ""}, {"PUT", "/v1/leases", `{"holder":"h","runs":[{"runId":"","epoch":1}]}`, ""},
		{"DELETE", "/v1/leases", `{}`, ""}, {"DELETE", "/v1/leases", `{"holder":"h","takeoverMs":1.5}`, ""},
		{"POST", "/v1/runs/r/cancel", `{"withinMs":600001}`, ""}, {"POST", "/v1/runs/r/cancel", `{"reason":1}`, ""},
		{"POST", "/v1/runs/r/cancel", `{"reason":"` + strings.Repeat("x", 1025) + `"}`, ""},
		{"POST", "/v1/locks/k", `{}`, ""}, {"PUT", "/v1/locks/k", `{}`, ""}, {"DELETE", "/v1/locks/k", "", ""},
		{"POST", "/v1/locks/%01", `{"holder":"h"}`, ""},
	} {
		l.want(400, c[0], c[1], c[2], c[3], "code", `"bad_request"`)
	}
	if len(l.proposed) != 0 {
		t.Errorf("proposed %v", l.proposed)
	}
}

func TestRenewAndRelease(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(200, "PUT", leasePath, "", "Run-Epoch: 1", "epoch", "1", "expiresInMs", "1000", "cancelRequested", "false")
	l.want(200, "PUT", leasePath, `{"leaseMs":2000}`, "Run-Epoch: 1", "expiresInMs", "2000")
	l.want(409, "PUT", leasePath, `{}`, "Run-Epoch: 2", "code", `"fenced"`, "epoch", "2", "currentEpoch", "1")
	l.add("s", "h")
	l.want(200, "PUT", "/v1/leases", `{"holder":"h","leaseMs":2000,"runs":[{"runId":"r","epoch":1},{"runId":"s","epoch":9},{"runId":"x","epoch":1}]}`, "",
		"runs", `[{"runId":"r","ok":true,"expiresInMs":2000},{"runId":"s","ok":false,"code":"fenced"},{"runId":"x","ok":false,"code":"run_not_found"}]`)
	l.want(200, "PUT", "/v1/leases", `{"holder":"h","runs":[]}`, "", "runs", "[]")
	l.want(409, "DELETE", leasePath, "", "Run-Epoch: 2", "code", `"fenced"`)
	l.want(204, "DELETE", leasePath+"?takeoverMs=0", "", "Run-Epoch: 1")
	if c := l.proposed[len(l.proposed)-1].(command.ReleaseLease); c.TakeoverMs == nil || *c.TakeoverMs != 0 {
		t.Errorf("%+v", c)
	}
	l.err = raftlog.ErrUnavailable
	l.want(503, "PUT", leasePath, "", "Run-Epoch: 1", "code", `"unavailable"`)
}

func TestReleaseAllOfAHolder(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.add("s", "h")
	l.add("theirs", "g")
	w := httptest.NewRecorder()
	l.g.ServeHTTP(w, httptest.NewRequest("DELETE", "/v1/leases", strings.NewReader(`{"holder":"h","takeoverMs":7}`)))
	got := w.Body.String()
	if w.Code != 200 || strings.Count(got, `"runId"`) != 2 || strings.Count(got, `"state":"released"`) != 2 || strings.Contains(got, "theirs") ||
		strings.Contains(got, `"open"`) || w.Header().Get("Runlog-Token") == "" {
		t.Errorf("%d %s %v", w.Code, got, w.Header())
	}
	for _, c := range l.proposed {
		if r := c.(command.ReleaseLease); r.TakeoverMs == nil || *r.TakeoverMs != 7 {
			t.Errorf("%+v", r)
		}
	}
	l.want(200, "DELETE", "/v1/leases", `{"holder":"h"}`, "", "runs", "[]")
	l.err = raftlog.ErrUnavailable
	l.want(503, "DELETE", "/v1/leases", `{"holder":"g"}`, "")
}

func TestWaitForALease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := startLeasing(t)
		l.want(409, "POST", leasePath, `{"holder":"g","waitMs":20}`, "", "code", `"lease_held"`)
		go l.want(200, "POST", leasePath, `{"holder":"g","waitMs":60000}`, "", "epoch", "2")
		synctest.Wait()
		for range 5 { // the holder writes: this wakes the request, but it proposes nothing
			l.want(200, "POST", eventPath, custom(1), "Run-Epoch: 1")
			synctest.Wait()
		}
		if n := len(l.proposed); n != 2 {
			t.Errorf("%d proposals while the lease is held", n)
		}
		l.expireLease()
		synctest.Wait()
		if n := len(l.proposed); n != 3 || l.run("r").Lease.Holder != "g" {
			t.Errorf("%d proposals, %+v", n, l.run("r").Lease)
		}
		go l.want(409, "POST", leasePath, `{"holder":"h","waitMs":60000}`, "", "code", `"lease_held"`)
		synctest.Wait()
		l.g.Drain()
		synctest.Wait()
	})
}

func TestCancelAndWhatAppendsSay(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(200, "POST", eventPath, custom(1), "Run-Epoch: 1", "expiresInMs", "900", "cancelRequested", "")
	l.want(202, "POST", "/v1/runs/r/cancel", `{"reason":"stop","withinMs":5}`, "", "runId", `"r"`, "cancelRequested", "true")
	if c := l.proposed[len(l.proposed)-1].(command.CancelRun); c != (command.CancelRun{Run: "r", Reason: "stop", WithinMs: 5}) {
		t.Errorf("%+v", c)
	}
	l.want(200, "POST", eventPath, custom(1), "Run-Epoch: 1", "cancelRequested", "true")
	l.want(200, "PUT", leasePath, "", "Run-Epoch: 1", "cancelRequested", "true")
	l.want(202, "POST", "/v1/runs/r/cancel", "", "")
	if c := l.proposed[len(l.proposed)-1].(command.CancelRun); c.WithinMs != 10_000 {
		t.Errorf("%+v", c)
	}
	l.left = 0
	l.want(200, "POST", eventPath, custom(1), "Run-Epoch: 1", "expiresInMs", "")
	l.want(200, "POST", eventPath, runError, "Run-Epoch: 1")
	l.want(409, "POST", "/v1/runs/r/cancel", "", "", "code", `"run_ended"`)
	l.want(404, "POST", "/v1/runs/x/cancel", "", "", "code", `"run_not_found"`)
}

func TestRunSaysWhatRemains(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(200, "GET", "/v1/runs/r", "", "", "lease", `{"holder":"h","leaseMs":1000,"state":"held","expiresInMs":900}`)
	l.expireLease()
	l.want(200, "GET", "/v1/runs/r", "", "", "lease", `{"holder":"h","leaseMs":1000,"state":"lapsed"}`)
}

func TestLocks(t *testing.T) {
	t.Parallel()
	l := startLeasing(t)
	l.want(200, "POST", "/v1/locks/k", `{"holder":"h","leaseMs":1000}`, "", "epoch", "1", "expiresInMs", "900")
	l.want(409, "POST", "/v1/locks/k", `{"holder":"g"}`, "", "code", `"lease_held"`, "holder", `"h"`, "expiresInMs", "900")
	l.want(200, "PUT", "/v1/locks/k", `{}`, "Run-Epoch: 1", "epoch", "1", "expiresInMs", "1000", "cancelRequested", "")
	l.want(409, "PUT", "/v1/locks/k", `{}`, "Run-Epoch: 2", "code", `"fenced"`)
	l.want(409, "DELETE", "/v1/locks/k", "", "Run-Epoch: 2", "code", `"fenced"`)
	var done sync.WaitGroup
	done.Go(func() { l.want(200, "POST", "/v1/locks/k", `{"holder":"g","waitMs":60000}`, "", "epoch", "2") })
	l.want(204, "DELETE", "/v1/locks/k", "", "Run-Epoch: 1")
	done.Wait()
}

func TestWithoutLeasesTheirRoutesAreNotServed(t *testing.T) {
	t.Parallel()
	l := startLeasing(t, func(c *gateway.Config) { c.Leases = nil })
	l.want(404, "PUT", "/v1/leases", `{"holder":"h","runs":[]}`, "", "code", `"not_found"`)
	l.want(200, "GET", "/v1/runs/r", "", "", "lease", `{"holder":"h","leaseMs":1000,"state":"held"}`)
}

func TestLeaseLifeOverHTTP(t *testing.T) {
	t.Parallel()
	h := start(t)
	n := h.node
	h.must(201, "POST", "/v1/runs", `{"runId":"r","takeoverMs":60000}`)
	first := h.must(200, "POST", leasePath, `{"holder":"a","leaseMs":2000}`, "Idempotency-Key", "k")
	again := h.must(200, "POST", leasePath, `{"holder":"a","leaseMs":2000}`, "Idempotency-Key", "k")
	if string(first.body) != string(again.body) || first.json(t, "epoch") != 1.0 || first.json(t, "tail") != 1.0 {
		t.Fatalf("%s, repeated %s", first, again)
	}
	n.left = 700 * time.Millisecond
	if r := h.problem(409, "lease_held", "POST", leasePath, `{"holder":"b"}`); r.json(t, "expiresInMs") != 700.0 || r.json(t, "holder") != "a" {
		t.Fatalf("%s", r)
	}
	h.problem(428, "epoch_required", "POST", eventPath, custom(1))
	h.must(200, "POST", eventPath, custom(1), "Run-Epoch", "1")
	h.problem(400, "bad_request", "PUT", leasePath, "")
	h.problem(409, "fenced", "PUT", leasePath, "", "Run-Epoch", "2")
	if r := h.must(200, "PUT", leasePath, `{"leaseMs":3000}`, "Run-Epoch", "1"); r.json(t, "expiresInMs") != 3000.0 || r.json(t, "cancelRequested") != false {
		t.Fatalf("%s", r)
	}
	h.problem(400, "bad_request", "POST", leasePath, `{"holder":"b","steal":true}`)
	h.problem(409, "fenced", "POST", leasePath, `{"holder":"b","steal":true,"ifEpoch":7}`)
	h.must(200, "POST", leasePath, `{"holder":"b","steal":true,"ifEpoch":1}`)
	for _, w := range [][3]string{{"POST", eventPath, custom(2)}, {"PUT", leasePath, ""}, {"DELETE", leasePath, ""}, {"PATCH", "/v1/runs/r", `{"metadata":{}}`}} {
		h.problem(409, "fenced", w[0], w[1], w[2], "Run-Epoch", "1")
	}
	h.must(204, "DELETE", leasePath+"?takeoverMs=5", "", "Run-Epoch", "2")
	h.problem(400, "bad_request", "DELETE", leasePath+"?takeoverMs=-5", "", "Run-Epoch", "2")
}

// TestLeaseWait: a waiting acquisition succeeds as soon as the lease is released. If the wait time ends first,
// it is rejected.
func TestLeaseWait(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"a"}`)
	h.problem(409, "lease_held", "POST", leasePath, `{"holder":"b","waitMs":1}`)
	granted := make(chan httpResponse)
	go func() { granted <- h.do("POST", leasePath, `{"holder":"b","waitMs":60000}`) }()
	h.must(204, "DELETE", leasePath, "", "Run-Epoch", "1")
	if r := <-granted; r.status != 200 || r.json(t, "epoch") != 2.0 {
		t.Fatalf("%s", r)
	}
	h.must(200, "POST", "/v1/locks/l", `{"holder":"a"}`)
	go func() { granted <- h.do("POST", "/v1/locks/l", `{"holder":"b","waitMs":60000}`) }()
	h.must(204, "DELETE", "/v1/locks/l", "", "Run-Epoch", "1")
	if r := <-granted; r.status != 200 || r.json(t, "epoch") != 2.0 {
		t.Fatalf("%s", r)
	}
}

func TestManyLeases(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, id := range []string{"a", "b", "c"} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+id+`","holder":"h"}`)
	}
	h.must(202, "POST", "/v1/runs/b/cancel", "{}")
	r := h.must(200, "PUT", "/v1/leases", `{"holder":"h","leaseMs":2000,"runs":[{"runId":"a","epoch":1},{"runId":"b","epoch":1},{"runId":"c","epoch":9},{"runId":"none","epoch":1}]}`)
	want := `{"runs":[{"runId":"a","ok":true,"expiresInMs":2000},{"runId":"b","ok":true,"expiresInMs":2000,"cancelRequested":true},{"runId":"c","ok":false,"code":"fenced"},{"runId":"none","ok":false,"code":"run_not_found"}]}`
	if strings.TrimSpace(string(r.body)) != want {
		t.Fatalf("got %s\nwant %s", r.body, want)
	}
	for _, bad := range []string{`{}`, `{"runs":7}`, `{"runs":[7]}`, `{"runs":[{"runId":"a"}]}`, `{"runs":[{"runId":"a","epoch":-1}]}`, `{"runs":[{"runId":"","epoch":1}]}`} {
		h.problem(400, "bad_request", "PUT", "/v1/leases", bad)
	}
	if r := h.must(200, "DELETE", "/v1/leases", `{"holder":"h","takeoverMs":0}`); strings.Count(string(r.body), `"state":"released"`) != 3 {
		t.Fatalf("%s", r)
	}
	if r := h.must(200, "DELETE", "/v1/leases", `{"holder":"h"}`); strings.TrimSpace(string(r.body)) != `{"runs":[]}` {
		t.Fatalf("%s", r)
	}
}

func TestCancelOverHTTP(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"a"}`)
	if r := h.must(202, "POST", "/v1/runs/r/cancel", `{"reason":"the user left","withinMs":50}`); r.json(t, "cancelRequested") != true {
		t.Fatalf("%s", r)
	}
	if r := h.must(200, "POST", eventPath, custom(1), "Run-Epoch", "1"); r.json(t, "cancelRequested") != true {
		t.Fatalf("the holder is not told: %s", r)
	}
	h.must(200, "POST", eventPath, `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`, "Run-Epoch", "1")
	h.problem(409, "run_ended", "POST", "/v1/runs/r/cancel", "")
	h.problem(400, "bad_request", "POST", "/v1/runs/r/cancel", `{"withinMs":"soon"}`)
	h.problem(404, "run_not_found", "POST", "/v1/runs/none/cancel", "")
}

// leases tests the operations on leases for [TestOpenAPIConformance].
func (c *conformance) leases() {
	h := start(c.h.t)
	defer func(was *harness) { c.h = was }(c.h)
	c.h = h
	c.check(201, "POST", "/v1/runs", `{"runId":"r"}`)
	c.check(200, "POST", leasePath, `{"holder":"a","leaseMs":2000,"waitMs":0,"ifEpoch":0,"steal":false}`, "Idempotency-Key", "k")
	c.check(200, "PUT", leasePath, `{"leaseMs":2000}`, "Run-Epoch", "1")
	c.check(200, "POST", "/v1/runs/r/replay", `[{"type":"RUN_STARTED","threadId":"r","runId":"r"},{"type":"RAW","event":1}]`, "Run-Epoch", "1")
	c.check(409, "POST", "/v1/runs/r/replay", `[{"type":"RUN_STARTED","threadId":"other","runId":"r"}]`, "Run-Epoch", "1")
	c.check(202, "POST", "/v1/runs/r/cancel", `{"reason":"x","withinMs":1}`)
	c.check(200, "PUT", "/v1/leases", `{"holder":"a","leaseMs":2000,"runs":[{"runId":"r","epoch":1},{"runId":"none","epoch":1}]}`)
	c.check(204, "DELETE", leasePath+"?takeoverMs=1000", "", "Run-Epoch", "1")
	c.check(200, "DELETE", "/v1/leases", `{"holder":"a"}`)
	c.check(200, "POST", "/v1/locks/l", `{"holder":"a","leaseMs":2000}`)
	c.check(409, "POST", "/v1/locks/l", `{"holder":"b"}`)
	c.check(200, "PUT", "/v1/locks/l", `{"leaseMs":2000}`, "Run-Epoch", "1")
	c.check(204, "DELETE", "/v1/locks/l", "", "Run-Epoch", "1")
}
