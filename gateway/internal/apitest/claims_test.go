package apitest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/lease"
)

// Take stands for a leader that was just elected. It never waits.
func (n *testNode) Take(_ context.Context, c command.Claim, _ time.Duration) (raftlog.Picked, error) {
	l := lease.New()
	views, _ := n.Leases()
	l.Restart(views)
	return raftlog.Picked{Picks: l.Claims().Leave(l.Claims().Enter(c)), Index: n.Applied()}, n.failure()
}

// Service stands for a leader that knows one host of the agent "served".
func (n *testNode) Service(context.Context) (map[event.AgentName]raftlog.AgentService, error) {
	return map[event.AgentName]raftlog.AgentService{"served": {Hosts: 1}}, n.failure()
}

func (n *testNode) Withdraw(context.Context, event.IdempotencyKey) {}

func (n *testNode) WatchCancels(holder event.HolderID) gateway.Watch {
	return n.Machine.WatchCancels(holder)
}

// enqueue creates a run with a message whose id is that of the run. more has further fields.
func (h *harness) enqueue(run, thread, more string, headers ...string) httpResponse {
	h.t.Helper()
	body := fmt.Sprintf(`{"runId":%q,"threadId":%q,"input":{"messages":[{"id":%[1]q,"role":"user","content":"hi"}]}%[3]s}`, run, thread, more)
	return h.must(201, "POST", "/v1/runs", body, headers...)
}

// claim asks for up to ten runs.
func (h *harness) claim(more string, headers ...string) httpResponse {
	h.t.Helper()
	return h.must(200, "POST", "/v1/claims", `{"holder":"h","max":10`+more+`}`, headers...)
}

// end ends a run that was claimed once.
func (h *harness) end(run, terminal string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/"+run+"/events", terminal, "Run-Epoch", "1")
}

// has compares the JSON at paths of a response: path, value, path, value and so on.
func (h *harness) has(r httpResponse, pairs ...string) {
	h.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := gjson.GetBytes(r.body, pairs[i]).Raw; got != pairs[i+1] {
			h.t.Errorf("%s is %s, want %s", pairs[i], got, pairs[i+1])
		}
	}
}

const (
	enqueue         = `,"onBusy":"enqueue"`
	raisesInterrupt = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`
)

// A node that stops ends the claims that wait. Their hosts are still there, and must get a response that they repeat.
func TestStoppedClaimGetsAProblem(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.node.err = fmt.Errorf("%w: %w", raftlog.ErrUnavailable, context.Canceled)
	h.problem(503, "unavailable", "POST", "/v1/claims", `{"holder":"h"}`, "Authorization", "Bearer "+root.Text())
}

func TestLeavingNeedsAnInstanceAndNoRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.problem(400, "bad_request", "POST", "/v1/claims?leaves=true", `{"holder":"h","max":0}`)
	h.problem(400, "bad_request", "POST", "/v1/claims?leaves=true&instance=i", `{"holder":"h"}`)
	h.has(h.must(200, "POST", "/v1/claims?leaves=true&instance=i", `{"holder":"h","max":0}`), "runs", "[]")
}

func TestQueueOfAThread(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.has(h.enqueue("a", "t", enqueue), "wait.for", `"host"`)
	feed := h.sse("/v1/threads/t/events")
	first := feed.event()
	for i, id := range []string{"b", "c"} {
		h.has(h.enqueue(id, "t", enqueue), "wait.for", `"thread"`)
		if got := feed.event(); got.id != first.id || gjson.Get(got.data, "value.runIds.#").Int() != int64(i+1) {
			t.Errorf("after %s was queued, the reader gets %+v", id, got)
		}
	}
	h.has(h.get("/v1/threads/t"), "activeRun.runId", `"a"`, "queued.#.runId", `["b","c"]`, "queued.0.messages.0.id", `"b"`, "messages.#.id", `["a"]`)
	h.has(h.get("/v1/runs?wait=thread"), "runs.#.runId", `["c","b"]`)
	h.has(h.problem(409, "not_ready", "POST", "/v1/runs/b/lease", `{"holder":"x"}`), "wait.for", `"thread"`)
	h.problem(409, "not_ready", "POST", "/v1/runs/b/events", custom(1))
	h.has(h.problem(409, "thread_busy", "POST", "/v1/runs", `{"threadId":"t","onBusy":"reject"}`), "activeRunId", `"a"`)
	h.has(h.claim(""), "runs.#.runId", `["a"]`)

	h.has(h.must(202, "POST", "/v1/runs/b/cancel", ""), "status", `"cancelled"`, "skipped", "true")
	h.end("a", raisesInterrupt)
	h.has(h.claim(""), "runs.#.runId", `["c"]`, "runs.0.messages.#.id", `["a","c"]`, "runs.0.runIds", `["a","c"]`, "runs.0.input.messages.0.id", `"c"`)
	h.end("c", `{"type":"RUN_ERROR","message":"m"}`)
	h.has(h.get("/v1/threads/t"), "queued", "[]", "messages.#.id", `["a","c"]`, "interrupts.0.status", `"cancelled"`, "interrupts.0.byRunId", `"c"`)
	for _, path := range []string{"/v1/runs/c/transcript?scope=thread", "/v1/runs/c/transcript?scope=branch", "/v1/threads/t/transcript"} {
		h.has(h.get(path), "messages.#.id", `["a","c"]`)
	}
	for got := feed.event(); !strings.Contains(got.data, "RUN_ERROR"); got = feed.event() {
		if strings.Contains(got.data, `"runId":"b"`) {
			t.Errorf("the reader gets %s", got.data)
		}
	}
}

func TestQueuedRunKeepsOlderInterrupts(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("asker", "t", "")
	h.claim("")
	h.end("asker", raisesInterrupt)
	h.enqueue("a", "t", enqueue)
	h.enqueue("b", "t", enqueue)
	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.has(h.get("/v1/threads/t"), "activeRun.runId", `"b"`, "interrupts.0.status", `"pending"`, "messages.#.id", `["asker","a","b"]`)
}

func TestSkippedRunBeginsNoBranch(t *testing.T) {
	t.Parallel()
	for _, branch := range []string{`,"parentRunId":"a"`, `,"newBranch":true`, `,"parentRunId":"unknown"`} {
		h := start(t)
		h.enqueue("a", "t", "")
		h.enqueue("b", "t", "")
		h.claim("")
		h.end("a", finished())
		h.enqueue("edit", "t", enqueue+branch)
		h.enqueue("c", "t", enqueue)
		h.must(202, "POST", "/v1/runs/edit/cancel", "")
		h.end("b", finished())
		h.has(h.claim(""), "runs.0.messages.#.id", `["a","b","c"]`)
		h.has(h.get("/v1/runs/c/transcript?scope=branch"), "runIds", `["a","b","c"]`, "missingRunId", "")
	}
}

func TestWaitFollowsOwnWritesToOtherRuns(t *testing.T) {
	t.Parallel()
	h, limit := start(t), `,"limit":{"key":"k","max":1}`
	h.enqueue("a", "t", "")
	h.enqueue("queued", "t", enqueue)
	h.enqueue("b", "u", limit)
	h.enqueue("limited", "v", limit)
	h.has(h.claim(""), "runs.#.runId", `["a","b"]`)
	for _, pair := range [][2]string{{"a", "queued"}, {"b", "limited"}} {
		h.node.lag(func() { h.end(pair[0], finished()) })
		h.has(h.get("/v1/runs/"+pair[1]), "wait.for", `"host"`)
	}
}

func TestInterruptCancelsTheThread(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	for i := range event.MaxQueuedRuns {
		h.enqueue(fmt.Sprint("queued", i), "t", enqueue)
	}
	h.problem(429, "queue_full", "POST", "/v1/runs", `{"threadId":"t"`+enqueue+`}`)
	h.has(h.must(200, "POST", "/v1/cancels", `{"holder":"h"}`), "runs", "[]")
	h.has(h.enqueue("b", "t", `,"onBusy":"interrupt"`), "wait.for", `"thread"`)
	h.has(h.must(200, "POST", "/v1/cancels", `{"holder":"h","waitMs":60000}`), "runs", `[{"runId":"a","epoch":1}]`)
	h.has(h.must(200, "POST", "/v1/cancels", `{"holder":"h","known":["a"]}`), "runs", "[]")
	h.end("a", finished())
	h.has(h.claim(""), "runs.#.runId", `["b"]`, "runs.0.messages.#.id", `["a","b"]`)
	h.has(h.enqueue("c", "t", `,"onBusy":"interrupt"`), "wait.for", `"thread"`)
	h.must(204, "DELETE", "/v1/runs/b/lease", "", "Run-Epoch", "1")
	h.enqueue("alone", "u", "")
	h.has(h.enqueue("d", "u", `,"onBusy":"interrupt"`), "wait.for", `"host"`)
}

func TestAgentsAndLimits(t *testing.T) {
	t.Parallel()
	h := start(t)
	const limited = `,"agent":"n","limit":{"key":"k","max":1}`
	for _, id := range []string{"a:1", "a:2", "b:1"} {
		h.enqueue(id, id, limited)
	}
	h.has(h.claim(""), "runs", "[]")
	h.has(h.problem(409, "not_ready", "POST", "/v1/runs/a:1/lease", `{"holder":"x"}`), "agent", `"n"`)
	claimed := h.claim(`,"agent":"n"`, "Idempotency-Key", "k")
	h.has(claimed, "runs.#.runId", `["a:1","b:1"]`, "runs.0.takeoverMs", "60000")
	if again := h.claim(`,"agent":"n"`, "Idempotency-Key", "k"); gjson.GetBytes(again.body, "runs").Raw != gjson.GetBytes(claimed.body, "runs").Raw {
		t.Errorf("a repetition gets %s", again)
	}
	h.has(h.get("/v1/runs?wait=limit&agent=n"), "runs.#.runId", `["a:2"]`, "runs.0.wait.for", `"limit"`)
	h.has(h.problem(409, "not_ready", "POST", "/v1/runs/a:2/lease", `{"holder":"x","agent":"n"}`), "wait.for", `"limit"`)

	h.end("a:1", raisesInterrupt)
	h.has(h.get("/v1/changes"), "changes.@reverse.0.change", `"ready"`, "changes.@reverse.0.runId", `"a:2"`)
	h.must(200, "POST", "/v1/runs/a:2/lease", `{"holder":"x","agent":"n"}`)
	resuming := h.must(201, "POST", "/v1/runs", `{"threadId":"a:1","input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`)
	h.has(resuming, "agent", `"n"`, "limit", `{"key":"k","max":1}`, "wait.for", `"limit"`)
}

func TestClaimsGetOnlyRunsThatAskForAHost(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"held","holder":"x"}`)
	h.must(201, "POST", "/v1/runs", `{"runId":"own","started":false}`)
	h.must(200, "POST", "/v1/runs/own/lease", `{"holder":"x"}`)
	h.must(200, "POST", "/v1/runs/own/events", started(), "Run-Epoch", "1")
	h.run("unleased", custom(1))
	h.enqueue("asked", "t", "")
	h.must(200, "POST", "/v1/runs/asked/lease", `{"holder":"x"}`)
	h.has(h.enqueue("later", "u", `,"startAt":1800000000000`), "wait", `{"for":"time","until":1800000000000}`)
	h.must(200, "DELETE", "/v1/leases", `{"holder":"x"}`)
	h.has(h.claim(""), "runs.#.runId", `["asked"]`, "runs.0.epoch", "2")
}

func TestWrongFieldsOfWaitingRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, c := range []struct{ path, body, name string }{
		{"/v1/runs", `{"agent":""}`, "agent"},
		{"/v1/runs", `{"agent":"n","holder":"h"}`, "agent"},
		{"/v1/runs", `{"onBusy":"enqueue","holder":"h"}`, "onBusy"},
		{"/v1/runs", `{"onBusy":"interrupt","started":false}`, "onBusy"},
		{"/v1/runs", `{"onBusy":"queue"}`, "onBusy"},
		{"/v1/runs", `{"startAt":"tomorrow"}`, "startAt"},
		{"/v1/runs", `{"startAt":1800000000}`, "startAt"},
		{"/v1/runs", fmt.Sprintf(`{"startAt":%d}`, time.Now().AddDate(0, 0, 401).UnixMilli()), "startAt"},
		{"/v1/runs", `{"limit":3}`, "limit"},
		{"/v1/runs", `{"limit":{"key":"k"}}`, "limit"},
		{"/v1/runs", `{"limit":{"key":"k","max":0}}`, "limit"},
		{"/v1/runs", `{"limit":{"key":"k","max":1,"per":"day"}}`, "limit"},
		{"/v1/claims", `{}`, "holder"},
		{"/v1/claims", `{"holder":"h","max":1001}`, "max"},
		{"/v1/claims", `{"holder":"h","prefix":1}`, "prefix"},
		{"/v1/claims", `{"holder":"h","name":"n"}`, "name"},
		{"/v1/cancels", `{"holder":"h","known":[1]}`, "known"},
	} {
		h.has(h.problem(400, "bad_request", "POST", c.path, c.body), "name", `"`+c.name+`"`)
	}
	h.must(201, "POST", "/v1/runs", `{"holder":"h","agent":null,"limit":null,"startAt":null,"onBusy":null}`)
}

func TestClaimsStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := func(grants string) []string { return []string{"Authorization", "Bearer " + ticketOf(t, root, grants)} }
	for _, run := range [][2]string{{"a:1", "a:t"}, {"b:1", "b:t"}, {"b:2", "b:u"}, {"b:3", "b:eu/t"}, {"b:eu/4", "b:eu/t"}} {
		h.enqueue(run[0], run[1], "", "Authorization", "Bearer "+root.Text())
	}
	h.problem(403, "forbidden", "POST", "/v1/claims", `{"holder":"h","prefix":"b:"}`, as(`[{"may":["write"],"prefix":"a:"}]`)...)
	h.problem(403, "forbidden", "POST", "/v1/claims", `{"holder":"h"}`, as(`[{"may":["read","create"],"prefix":"a:"}]`)...)
	h.has(h.claim("", as(`[{"may":["write"],"prefix":"a:"}]`)...), "runs.#.runId", `["a:1"]`)
	h.has(h.claim("", as(`[{"may":["write"],"thread":"b:u"}]`)...), "runs.#.runId", `["b:2"]`)
	h.has(h.claim("", as(`[{"may":["write"],"prefix":"b:eu/"}]`)...), "runs.#.runId", `["b:eu/4"]`)

	h.must(202, "POST", "/v1/runs/a:1/cancel", "", as(`[{"may":["create"],"prefix":"a:"}]`)...)
	h.has(h.must(200, "POST", "/v1/cancels", `{"holder":"h"}`, as(`[{"may":["write"],"prefix":"b:"}]`)...), "runs", "[]")

	const limited = `{"threadId":"a:t","limit":{"key":"k","max":1}}`
	h.problem(403, "forbidden", "POST", "/v1/runs", limited, as(`[{"may":["create"],"thread":"a:t"}]`)...)
	h.must(201, "POST", "/v1/runs", limited, as(`[{"may":["create","write"],"thread":"a:t"}]`)...)
	h.must(201, "POST", "/v1/runs", limited, as(`[{"may":["create"],"prefix":"a:"}]`)...)
}

func (c *conformance) claims() {
	h := start(c.h.t)
	defer func(was *harness) { c.h = was }(c.h)
	c.h = h
	c.check(201, "POST", "/v1/runs", `{"runId":"a","threadId":"t","agent":"n","limit":{"key":"k","max":1},"input":{"messages":[]}}`)
	c.check(201, "POST", "/v1/runs", `{"runId":"b","threadId":"t","onBusy":"enqueue","startAt":1800000000000}`)
	c.check(200, "GET", "/v1/threads/t", "")
	c.check(200, "GET", "/v1/runs?wait=host&agent=n", "")
	c.check(409, "POST", "/v1/runs/b/lease", `{"holder":"h","agent":"n"}`)
	c.check(200, "POST", "/v1/claims", `{"holder":"h","agent":"n","prefix":"t","max":5,"leaseMs":2000,"waitMs":1,"takeoverMs":1,"maxTakeovers":1}`, "Idempotency-Key", "k")
	c.check(202, "POST", "/v1/runs/b/cancel", "{}")
	c.check(202, "POST", "/v1/runs/a/cancel", "{}")
	c.check(200, "POST", "/v1/cancels", `{"holder":"h","known":["x"],"waitMs":1}`)
	c.check(200, "GET", "/v1/changes", "")
}

func TestClaimSaysWhenThereAreNoStepsToRead(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.has(h.claim(""), "runs.0.records", "[]", "runs.0.earlier", "[]")
	h.must(200, "POST", "/v1/runs/a/events", custom(1), "Run-Epoch", "1")
	h.must(204, "DELETE", "/v1/runs/a/lease", "", "Run-Epoch", "1")
	h.has(h.claim(""), "runs.0.messages.#.id", `["a"]`, "runs.0.records", "", "runs.0.earlier", "")

	h.play("u", "a call:c ask:ok:c\n b <a ok=1")
	h.append("ub", rawRecord(`{"begin":"tool:c#1"}`), `{"type":"RUN_ERROR","message":"no"}`)
	h.play("u", "again <a ok=1")
	h.has(h.claim(""), "runs.#.runId", `["uagain"]`, "runs.0.tail", "1", "runs.0.records", "", "runs.0.earlier", "")
}

func TestRunsStayUnlessTheirAgentHasAConcurrency(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "PATCH", "/v1/agents/few", `{"concurrency":5}`)
	for agent, want := range map[string]string{"few": "", "many": "60000"} {
		h.must(201, "POST", "/v1/runs", `{"agent":"`+agent+`"}`)
		h.has(h.must(200, "POST", "/v1/claims", `{"holder":"h","waitMs":60000,"agent":"`+agent+`"}`), "runs.#", "1", "stayMs", want)
	}
}
