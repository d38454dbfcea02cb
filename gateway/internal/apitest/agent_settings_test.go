package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
)

// setAgent changes the settings of an agent, whose name is percent-encoded.
func (h *harness) setAgent(name, settings string) httpResponse {
	h.t.Helper()
	return h.must(200, "PATCH", "/v1/agents/"+name, settings)
}

// raceExpiry applies a verdict that the leader has made before a setting changed.
func (h *harness) raceExpiry(id event.RunID) {
	run := h.node.run(id)
	h.node.apply(command.ExpireRun{Run: id, Epoch: run.Epoch, Tail: run.Tail, MaxBytes: 1 << 20})
}

func TestSettingsOfAgents(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, c := range [][3]string{
		{"a%2Fb", `{"concurrency":3,"keepWaiting":true}`, `{"agent":"a/b","concurrency":3,"keepWaiting":true}`},
		{"a%2Fb", `{"paused":true,"keepWaiting":false}`, `{"agent":"a/b","paused":true,"concurrency":3}`},
		{"", `{"concurrency":1}`, `{"agent":"","concurrency":1}`},
		{"a%2Fb", `{"paused":null,"concurrency":null}`, `{"agent":"a/b"}`},
	} {
		if got := strings.TrimSpace(string(h.setAgent(c[0], c[1]).body)); got != c[2] {
			t.Errorf("after %s: %s, want %s", c[1], got, c[2])
		}
	}
	if got := h.node.Agents(); got.Paused || len(got.Named) != 1 || got.Named[""].Concurrency != 1 {
		t.Errorf("the settings are %+v", got)
	}
	for _, c := range [][3]string{
		{"/a", `{"concurrency":0}`, "concurrency"}, {"/a", `{"paused":"yes"}`, "paused"}, {"/a", `{"pause":true}`, "pause"},
		{"/a%0A", `{}`, "name"}, {"", `{}`, "paused"}, {"", `{"paused":true,"agent":"a"}`, "agent"}, {"?agent=a", `{"paused":true}`, "agent"},
	} {
		h.has(h.problem(400, "bad_request", "PATCH", "/v1/agents"+c[0], c[1]), "name", `"`+c[2]+`"`)
	}
}

func TestPausedRunsGetNoHost(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/v1/agents/mail", "/v1/agents"} {
		h := start(t)
		const mail = `,"agent":"mail","takeoverMs":1000`
		h.enqueue("working", "t1", mail)
		h.claim(mail)
		h.must(200, "PATCH", path, `{"paused":true}`)
		h.has(h.enqueue("new", "t2", mail), "wait.for", `"pause"`)
		h.has(h.get("/v1/runs?wait=pause"), "runs.#.runId", `["new"]`)
		h.has(h.get("/v1/runs?wait=host"), "runs", "[]")
		h.has(h.problem(409, "not_ready", "POST", "/v1/runs/new/lease", `{"holder":"h","agent":"mail"}`), "wait.for", `"pause"`)
		h.raceExpiry("new")
		h.end("working", finished())

		h.must(200, "PATCH", path, `{"paused":false}`)
		h.has(h.get("/v1/changes"), `changes.#(runId=="new")#.change`, `["created","ready"]`)
		h.has(h.claim(mail), "runs.#.runId", `["new"]`)
	}
}

func TestPauseOfAllLeavesSinglePauses(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.setAgent("a", `{"paused":true}`)
	h.must(200, "PATCH", "/v1/agents", `{"paused":true}`)
	h.setAgent("b", `{"paused":false}`)
	h.has(h.enqueue("b", "tb", `,"agent":"b"`), "wait.for", `"pause"`)
	h.must(200, "PATCH", "/v1/agents", `{"paused":null}`)
	h.has(h.get("/v1/runs/b"), "wait.for", `"host"`)
	h.has(h.enqueue("a", "ta", `,"agent":"a"`), "wait.for", `"pause"`)
}

func TestKeepWaiting(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.setAgent("jobs", `{"keepWaiting":true}`)
	for id, fields := range map[string]string{"own": `,"keepWaiting":true`, "set": `,"agent":"jobs"`, "chat": `,"keepWaiting":false`} {
		h.enqueue(id, id, `,"takeoverMs":0`+fields)
		h.raceExpiry(event.RunID(id))
	}
	h.has(h.get("/v1/runs?status=lost"), "runs.#.runId", `["chat"]`)
	if r := h.get("/v1/runs/chat"); !strings.Contains(string(r.body), "keepWaiting") {
		t.Errorf("a run that has never had a host ends with %s", r)
	}

	h.claim("")
	h.raceExpiry("own")
	h.has(h.get("/v1/runs/own"), "status", `"running"`, "lease.state", `"lapsed"`)
}

// A request for the lease gives a run without a window the window 0. keepWaiting overrides that one, too.
func TestKeepWaitingOutlivesAHostThatDidNotClaim(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("job", "t", `,"keepWaiting":true`)
	h.must(200, "POST", "/v1/runs/job/lease", `{"holder":"first"}`)
	h.end("job", custom(1))
	h.raceExpiry("job")
	h.has(h.claim(""), "runs.#.runId", `["job"]`)
}

func TestChildrenResumesAndRetriesInheritTheJob(t *testing.T) {
	t.Parallel()
	h := start(t)
	job := func(r httpResponse, at string) {
		t.Helper()
		h.has(r, at+"keepWaiting", "true", at+"priority", `"low"`)
	}
	job(h.enqueue("a", "t", `,"keepWaiting":true,"priority":"low"`), "")
	job(h.claim(""), "runs.0.")
	h.must(200, "POST", "/v1/runs/a/calls", `{"calls":[{"key":"k","agent":"other"},{"key":"d","agent":"other","defer":{}}]}`, "Run-Epoch", "1")
	h.has(h.get("/v1/runs?callerRunId=a"), "runs.#.priority", `["low","low"]`, "runs.#.keepWaiting", "[true,true]")

	h.enqueue("b", "u", `,"keepWaiting":true,"priority":"low"`)
	h.claim("")
	h.end("b", raisesInterrupt)
	resuming := h.must(201, "POST", "/v1/runs", resumeIn("u", `"status":"resolved"`))
	job(resuming, "")
	id := resuming.json(t, "runId").(string)
	h.claim("")
	h.end(id, agentFailed)
	job(h.must(201, "POST", "/v1/runs/"+id+"/retry", ""), "")
}

func TestWrongFieldsOfJobs(t *testing.T) {
	t.Parallel()
	h := start(t)
	for body, name := range map[string]string{
		`{"priority":1}`: "priority", `{"priority":"urgent"}`: "priority", `{"priority":""}`: "priority", `{"priority":"low","started":false}`: "priority",
		`{"keepWaiting":"true"}`: "keepWaiting", `{"keep_waiting":true}`: "keep_waiting", `{"keepWaiting":true,"holder":"h"}`: "keepWaiting",
	} {
		h.has(h.problem(400, "bad_request", "POST", "/v1/runs", body), "name", `"`+name+`"`)
	}
	h.must(201, "POST", "/v1/runs", `{"holder":"h","keepWaiting":false,"priority":null}`)
}

func TestPriorityNeedsThePermissionOfALimit(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	const thread, high = `"thread":"a:t"`, `{"threadId":"a:t","priority":"high"}`
	as := func(key accesskey.Key, grant string) []string { return bearer(ticketOf(t, key, "["+grant+"]")) }
	page := as(root, pageGrant(thread, ""))
	h.problem(403, "forbidden", "POST", "/v1/runs", high, page...)
	h.must(201, "POST", "/v1/runs", `{"threadId":"a:t","keepWaiting":true}`, page...)
	h.must(201, "POST", "/v1/runs", high, as(root, `{"may":["create","write"],`+thread+`}`)...)
	h.must(201, "POST", "/v1/runs", high, as(root, pageGrant(`"prefix":"a:"`, ""))...)

	// A fixed value allows only itself.
	low := pageGrant(thread, `{"priority":"low"}`)
	h.has(h.must(201, "POST", "/v1/runs", `{"threadId":"a:t"}`, as(root, low)...), "priority", `"low"`)
	h.has(h.problem(403, "forbidden", "POST", "/v1/runs", high, as(root, low)...), "member", `"priority"`)
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"threadId":"a:t","limit":{"key":"k","max":1}}`, as(root, low)...)
	h.problem(403, "forbidden", "POST", "/v1/runs", high, as(root, pageGrant(thread, freeSupport))...)

	// A key cannot give itself a priority through a ticket.
	key := h.newKey("["+pageGrant(thread, "")+"]", bearer(root.Text()))
	h.problem(403, "forbidden", "POST", "/v1/runs", high, as(key, pageGrant(thread, `{"priority":"high"}`))...)

	// A resuming run keeps the priority of the interrupted run.
	backend := bearer(root.Text())
	h.enqueue("a:asks", "a:u", `,"agent":"asker","priority":"high"`, backend...)
	h.claim(`,"agent":"asker"`, backend...)
	h.write("a:asks", raisesInterrupt, backend)
	decider := as(root, pageGrant(`"thread":"a:u"`, `{"priority":"low"}`))
	h.has(h.must(201, "POST", "/v1/runs", resumeIn("a:u", `"status":"resolved"`), decider...), "priority", `"high"`)

	for grant, status := range map[string]int{`{"may":["observe"]}`: 403, `{"may":["create","write"],"prefix":""}`: 403, `{"may":["operate"]}`: 200} {
		for _, path := range []string{"", "/", "/a"} {
			h.must(status, "PATCH", "/v1/agents"+path, `{"paused":true}`, bearer(h.newKey("["+grant+"]", backend).Text())...)
		}
	}
}

func (c *conformance) agentSettings() {
	h := start(c.h.t)
	defer func(was *harness) { c.h = was }(c.h)
	c.h = h
	c.check(201, "POST", "/v1/runs", `{"keepWaiting":true,"priority":"high"}`)
	c.check(200, "PATCH", "/v1/agents", `{"paused":true}`)
	c.check(200, "GET", "/v1/runs?wait=pause", "")
	c.check(200, "PATCH", "/v1/agents/a", `{"paused":true,"concurrency":2,"keepWaiting":true}`)
	c.check(200, "GET", "/v1/agents", "")
	c.check(200, "GET", "/v1/stats?since=0", "")
	c.check(200, "PATCH", "/v1/agents/", `{"concurrency":null}`)
	c.check(400, "PATCH", "/v1/agents/a", `{"concurrency":0}`)
}
