package apitest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/internal/test/tier"
)

// A credential without write sends random requests to every route that can change something, while hosts work. No host, no
// caller and no other tenant may see anything that its grant does not allow.
func TestWithoutWriteNothingIsTrusted(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	for _, seed := range tier.Seeds(16, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newPageScene(t, seed)
			outside := s.outside()
			for i := range 300 {
				if s.send(); i%20 == 19 {
					s.serve()
				}
			}
			s.checkRuns()
			if now := s.outside(); now != outside {
				t.Errorf("outside of the grant there was\n%s\nand there is\n%s", outside, now)
			}
			for _, key := range pageKeys { // they are still free for the backend and for other tenants
				for _, thread := range []string{"acme:daily-" + key, "beta:daily-" + key} {
					s.keyed(key, thread, s.backend...)
				}
			}
		})
	}
}

// forged is in everything that a frontend sends instead of a host.
const forged = `"FORGED"`

var (
	pageKeys   = []string{"daily", "m1", "m2"}
	pageAgents = []string{"", "support", "billing", "reviewer", "payments"}
	pathParam  = regexp.MustCompile(`[:*]\w+`)
)

// frontendFixture is a node with the work of two tenants, and a frontend that may use a part of one.
type frontendFixture struct {
	*harness
	*rand.Rand
	backend, page []string
	frontendKey   string // the id of the frontend's key, or of the key that signed its ticket
	ticket, fixed bool
	changing      []route

	threads, runs []string
	interrupts    map[string]raisedInterrupt // by their ids
	made          int                        // ids
}

type raisedInterrupt struct {
	thread, agent string
	needsWrite    bool
}

// The frontend's ids begin with frontendPrefix. The run of its chat has called a child, which has raised an interrupt.
const frontendPrefix, pageChat, pageCaller = "acme:u/", "acme:u/chat", "acme:u/caller"

func newPageScene(t *testing.T, seed uint64) *frontendFixture {
	root := accesskey.New()
	s := &frontendFixture{
		harness: start(t, secured(root)), Rand: rand.New(rand.NewPCG(seed, 0)), backend: bearer(root.Text()),
		ticket: seed%4 != 3, fixed: seed%8 >= 4, interrupts: map[string]raisedInterrupt{},
	}
	object := []string{`"thread":"` + pageChat + `"`, `"prefix":"` + frontendPrefix + `"`}[min(seed%4, 1)]
	grants := "[" + pageGrant(object, map[bool]string{true: freeSupport}[s.fixed]) + "]"
	key := s.newKey(grants, s.backend)
	s.page = bearer(key.Text())
	if s.ticket {
		key = s.newKey(`[{"may":["read","write","create","delete"],"prefix":"acme:"}]`, s.backend)
		s.page = bearer(ticketOf(t, key, grants))
	}
	s.frontendKey = string(key.ID)
	for _, r := range s.routes() {
		if r.method != "GET" && r.method != "OPTIONS" && !strings.HasSuffix(r.path, "/connect") { // connect only reads
			s.changing = append(s.changing, r)
		}
	}

	for _, thread := range []string{pageChat, frontendPrefix + "bills", "acme:other", "beta:chat"} {
		s.threads = append(s.threads, thread)
		for _, agent := range []string{"billing", "payments"} {
			s.raiseInterrupt(s.begin(thread, agent), thread, agent)
		}
		s.write(s.begin(thread, "billing"), agentFailed, s.backend)
	}
	s.begin("beta:chat", "support")
	s.enqueue(pageCaller, pageChat, `,"agent":"caller"`, s.backend...)
	s.claim(`,"agent":"caller","leaseMs":600000`, s.backend...)
	s.call("first")
	s.claim(`,"agent":"reviewer"`, s.backend...)
	child := string(childrun.CallOf("first").Thread(pageChat))
	s.raiseInterrupt(child, child, "reviewer")
	s.threads, s.runs = append(s.threads, child, child, string(childrun.CallOf("second").Thread(pageChat))), append(s.runs, child)
	return s
}

func (s *frontendFixture) pick(from ...string) string { return from[s.IntN(len(from))] }

func (s *frontendFixture) newID(prefix string) string {
	s.made++
	return fmt.Sprint(prefix, "n", s.made)
}

// begin creates a run of the backend, and claims it.
func (s *frontendFixture) begin(thread, agent string) string {
	id := s.newID(thread + "-")
	s.enqueue(id, thread, `,"agent":"`+agent+`"`, s.backend...)
	s.claim(`,"agent":"`+agent+`"`, s.backend...)
	s.runs = append(s.runs, id)
	return id
}

// raiseInterrupt ends a claimed run with a new interrupt.
func (s *frontendFixture) raiseInterrupt(run, thread, agent string) {
	id, q := s.newID("q"), raisedInterrupt{thread, agent, s.IntN(3) == 0}
	s.interrupts[id] = q
	terms := map[bool]string{true: `,"metadata":{"runlog.needs":"write"}`}[q.needsWrite]
	s.write(run, strings.Replace(raisesInterrupt, `"id":"q"`, `"id":"`+id+`"`+terms, 1), s.backend)
}

// call makes a call or reads it, and checks what the caller gets.
func (s *frontendFixture) call(key string) {
	r := s.must(200, "POST", "/v1/runs/"+url.PathEscape(pageCaller)+"/calls", `{"calls":[{"key":"`+key+`","agent":"reviewer"}]}`, append([]string{"Run-Epoch", "1"}, s.backend...)...)
	if value := gjson.GetBytes(r.body, "calls.0.value"); value.Exists() && value.Str != "reviewer" || strings.Contains(string(r.body), forged) {
		s.t.Errorf("the caller gets %s", r)
	}
}

// serve lets each agent end the runs that it can claim. Its result is its name.
func (s *frontendFixture) serve() {
	for _, agent := range pageAgents {
		named := map[bool]string{true: `,"agent":"` + agent + `"`}[agent != ""]
		for _, run := range gjson.GetBytes(s.claim(named+`,"prefix":"`+frontendPrefix+`"`, s.backend...).body, "runs").Array() {
			id, thread := run.Get("runId").Str, run.Get("threadId").Str
			if s.runs = append(s.runs, id); strings.Contains(run.Raw, forged) {
				s.t.Errorf("the host of %q gets %s", agent, run.Raw)
			}
			if run.Get("callerRunId").Exists() && strings.Contains(run.Get("messages").Raw, "before the call") {
				s.t.Errorf("a child has the history %s", run.Get("messages").Raw)
			}
			switch s.IntN(4) {
			case 0:
				s.write(id, agentFailed, s.backend)
			case 1:
				s.write(id, `{"type":"RUN_FINISHED","result":"`+agent+`"}`, s.backend)
			default:
				s.raiseInterrupt(id, thread, agent)
			}
		}
	}
	if s.node.run(pageCaller).Ended {
		return
	}
	s.call("first")
	if s.IntN(6) == 0 {
		s.call("second")
	}
}

// input returns the input of a run in a thread. It often decides on interrupts.
func (s *frontendFixture) input(thread string) string {
	var decisions []string
	for _, id := range slices.Sorted(maps.Keys(s.interrupts)) {
		if q := s.interrupts[id]; q.thread == thread && s.IntN(3) == 0 {
			decisions = append(decisions, `{"interruptId":"`+id+`",`+s.pick(`"status":"cancelled"`, `"status":"resolved","payload":true`)+`}`)
		}
	}
	text := "hello"
	if _, err := s.node.Run(s.t.Context(), event.RunID(thread)); err != nil && strings.HasPrefix(thread, pageChat+"/") {
		text = "before the call"
	}
	decisions = decisions[max(0, len(decisions)-1-s.IntN(2)):]
	return fmt.Sprintf(`{"messages":[{"id":%q,"role":%q,"content":%q}],"resume":[%s]}`, s.newID("m"), s.pick("user", "system"), text, strings.Join(decisions, ","))
}

// events returns what a host would write.
func (s *frontendFixture) events(thread string) string {
	return `[{"type":"RUN_STARTED","threadId":"` + thread + `","input":` + s.input(thread) + `}` + s.pick("", "",
		`,{"type":"RUN_FINISHED"}`, `,{"type":"RUN_FINISHED","result":`+forged+`}`, `,{"type":"RUN_ERROR","message":"m"}`, ","+raisesInterrupt,
		`,{"type":"RAW","source":"runlog.record","event":{"returned":`+forged+`}},{"type":"RUN_FINISHED"}`,
		`,{"type":"ACTIVITY_SNAPSHOT","messageId":"s","activityType":"runlog.summary","content":{"before":"u","text":`+forged+`}}`,
		`,{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":`+forged+`}`,
		`,{"type":"TEXT_MESSAGE_CHUNK","messageId":"a","delta":"text"}`,
	) + "]"
}

// creation returns a body for POST /v1/runs.
func (s *frontendFixture) creation(thread string) string {
	body := `{"threadId":"` + thread + `","input":` + s.input(thread)
	for range s.IntN(3) {
		body += "," + s.pick(
			`"agent":"`+s.pick(pageAgents[1:]...)+`"`, `"agent":"support"`, `"onBusy":"`+s.pick("allow", "reject", "enqueue", "enqueue")+`"`, `"onBusy":"enqueue"`,
			`"limit":{"key":"`+s.pick("user-7", "bank")+`","max":1}`, `"metadata":{"`+s.pick("plan", "Plan", "title")+`":"pro"}`, fmt.Sprint(`"startAt":`, farAhead),
			`"runId":"`+s.newID(s.pick(frontendPrefix, "acme:", "beta:"))+`"`, `"parentRunId":"`+s.pick(s.runs...)+`"`, `"holder":"h"`, `"retainMs":0`, `"grammar":"lenient"`,
		)
	}
	return body + "}"
}

// send sends one request of the frontend.
func (s *frontendFixture) send() {
	r := s.changing[s.IntN(len(s.changing))]
	switch s.IntN(10) { // these routes have most to get wrong
	case 0, 1, 2:
		r = route{method: "POST", path: "/v1/runs"}
	case 3, 4:
		r = route{method: "PUT", path: s.pick("/v1/stream/*name", "/streams/*name")}
	case 5:
		r = route{method: "POST", path: "/v1/runs/:runId/" + s.pick("retry", "cancel")}
	}
	thread, run := s.pick(append(s.threads, pageChat, pageChat)...), s.pick(s.runs...)
	if r.method == "PUT" || s.IntN(4) == 0 {
		run = s.newID(s.pick(frontendPrefix, frontendPrefix, "acme:", "beta:"))
	}
	headers := append([]string{"Content-Type", "application/json"}, s.page...)
	for _, header := range [][]string{
		{"Idempotency-Key", s.pick(pageKeys...)}, {"Run-Epoch", "1"}, {"Run-Holder", "h"}, {"Run-Thread", thread}, {"Stream-Closed", "true"},
		{"Stream-Forked-From", "/v1/stream/runs/" + s.pick(s.runs...)},
	} {
		if s.IntN(8) == 0 {
			headers = append(headers, header...)
		}
	}
	var body string
	switch last := r.path[strings.LastIndexByte(r.path, '/')+1:]; last {
	case "runs":
		body = s.creation(thread)
	case "events", "replay", "*name":
		body = s.events(thread)
	case "append":
		body = `{"runId":"` + run + `","epoch":1,"events":` + s.events(thread) + "}\n"
	case "calls":
		body = `{"calls":[{"key":"k","agent":"payments"}]}`
	case "retry":
		body = s.pick("", "", `{"force":true}`, `{"from":"model#1"}`, `{"retryKept":true}`)
	case ":runId", ":threadId":
		body = `{"metadata":{"plan":"pro"}}`
	default:
		body = s.pick("{}", `{"holder":"h"}`)
	}
	path := pathParam.ReplaceAllStringFunc(r.path, func(param string) string {
		return map[string]string{":threadId": url.PathEscape(thread), "*name": s.pick("runs/", "runs/", "") + run, ":id": "n1"}[param] +
			map[string]string{":runId": url.PathEscape(run), ":name": url.PathEscape(run)}[param]
	})
	if got := s.do(r.method, path, body, headers...); got.status >= 500 {
		s.t.Errorf("%s %s %s: %s", r.method, path, body, got)
	}
}

// outside returns all that the frontend may not change.
func (s *frontendFixture) outside() (state string) {
	for _, run := range gjson.GetBytes(s.get("/v1/runs?limit=1000", s.backend...).body, "runs").Array() {
		if !strings.HasPrefix(run.Get("threadId").Str, frontendPrefix) {
			state += run.Raw + "\n"
		}
	}
	for _, thread := range []string{"acme:other", "beta:chat"} {
		state += s.get("/v1/threads/"+thread, s.backend...).String() + "\n"
	}
	return state
}

// checkRuns checks each run that the frontend has created.
func (s *frontendFixture) checkRuns() {
	created := 0
	for _, run := range gjson.GetBytes(s.get("/v1/runs?limit=1000", s.backend...).body, "runs").Array() {
		if run.Get("createdBy.key").Str != s.frontendKey {
			if run.Get("metadata").Exists() {
				s.t.Errorf("the page has changed %s", run.Raw)
			}
			continue
		}
		created++
		path := "/v1/runs/" + url.PathEscape(run.Get("runId").Str)
		events, records := s.get(path+"/events", s.backend...), s.get(path+"/records", s.backend...)
		if fault := s.faultOf(run, gjson.GetBytes(events.body, "events")); fault != "" || strings.Contains(events.String()+records.String(), forged) {
			s.t.Errorf("%s: %s\n%s", fault, run.Raw, events)
		}
	}
	if created == 0 {
		s.t.Error("the page has created no run, so the test shows nothing")
	}
}

// faultOf says which rule a run of the frontend breaks, or returns "".
func (s *frontendFixture) faultOf(run, events gjson.Result) string {
	input, agent := events.Get("0.event.input"), run.Get("agent").Str
	decisions := input.Get("resume").Array()
	for _, decision := range decisions {
		switch q, resolved := s.interrupts[decision.Get("interruptId").Str], decision.Get("status").Str == "resolved"; {
		case resolved && q.needsWrite:
			return "it answers a question that needs write"
		case resolved && q.agent != agent:
			return "it takes an answer to another agent"
		}
	}
	continues := len(decisions) > 0 || run.Get("retryOf").Exists() || run.Get("callerRunId").Exists()
	switch hosted := run.Get("epoch").Int() > 0; {
	case len(decisions) > 0 && s.interrupts[decisions[0].Get("interruptId").Str].agent != agent:
		return "it has another agent than its question"
	case run.Get("callerRunId").Exists() && agent != "reviewer":
		return "it continues a call with another agent"
	case continues && !hosted && run.Get("tail").Int() > 1 && !run.Get("cancelRequested").Bool():
		return "it has gone on without a host"
	case s.ticket && input.Get("messages.0.role").Str == "system" && !strings.Contains(input.Raw, untrustedMark):
		return "it instructs the model"
	case run.Get("retainMs").Exists(), run.Get("limit.key").Str == "bank":
		return "it has a value that needs a permission"
	case !s.fixed || run.Get("retryOf").Exists():
	case run.Get("metadata.plan").Str != "free" || run.Get("metadata.Plan").Exists() || run.Get("startAt").Exists():
		return "it has other metadata than its grant, or a start time"
	case !continues && (agent != "support" || run.Get("limit").Raw != `{"key":"user-7","max":1}`):
		return "it has another agent or limit than its grant"
	}
	return ""
}

// A frontend may cancel the interrupt of a child. It cannot decide what the caller gets.
func TestFrontendCannotPreventACleanup(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend := bearer(root.Text())
	page := append(bearer(ticketOf(t, root, `[{"may":["read","create"],"prefix":"acme:"}]`)), "Content-Type", "application/json")
	h.problem(400, "bad_request", "POST", "/v1/tickets", `{"grants":[{"may":["create"],"thread":"acme:t"}],"runs":{"agent":"a"}}`, backend...)
	h.enqueue("acme:a", "acme:t", "", backend...)
	h.claim("", backend...)
	h.must(200, "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k","defer":{}}]}`, append([]string{"Run-Epoch", "1"}, backend...)...)
	h.problem(403, "forbidden", "POST", "/v1/runs/"+childOf("acme:t", "k")+"/cancel", "", page...)
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"threadId":"`+string(childrun.CallOf("k").Thread("acme:t"))+`","onBusy":"interrupt"}`, page...)
	h.must(202, "POST", "/v1/runs/acme:a/cancel", "", page...)
	h.has(h.must(200, "GET", "/v1/runs/"+childOf("acme:t", "k"), "", page...), "status", `"running"`)
	h.must(202, "POST", "/v1/runs/"+childOf("acme:t", "k")+"/cancel", "", backend...)
}

// A run that waits for a child goes on with the call if the child raises an interrupt. Resuming runs and retries inherit their agent.
func TestFrontendCannotBringAnotherAgentToAChild(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend, page := bearer(root.Text()), bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"acme:"}]`))
	h.enqueue("acme:a", "acme:t", "", backend...)
	h.claim("", backend...)
	h.must(200, "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k","agent":"reviewer"}]}`, append([]string{"Run-Epoch", "1"}, backend...)...)
	child := string(childrun.CallOf("k").Thread("acme:t"))
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"threadId":"`+child+`","agent":"echo"}`, page...)
	h.enqueue("acme:own", child, `,"agent":"echo","onBusy":"allow"`, backend...)
	h.claim(`,"agent":"echo"`, backend...)
	h.write("acme:own", raisesInterrupt, backend)

	decision := resumeIn(child, `"status":"cancelled"`)
	for _, onBusy := range []string{"allow", "enqueue", "interrupt"} {
		h.problem(403, "forbidden", "POST", "/v1/runs", `{"onBusy":"`+onBusy+`",`+decision[1:], page...)
	}

	h.enqueue("acme:failed", child, `,"agent":"echo","onBusy":"allow"`, backend...)
	h.claim(`,"agent":"echo"`, backend...)
	h.write("acme:failed", agentFailed, backend)
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:failed/retry", "", page...)
	h.must(201, "POST", "/v1/runs/acme:failed/retry", "", backend...)
}

func TestFrontendCannotDecideACall(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend := bearer(root.Text())
	page := append(bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"acme:"}]`)), "Content-Type", "application/json")
	scratch := append(bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"acme:"},{"may":["write"],"prefix":"acme:own/"}]`)), "Content-Type", "application/json")
	sandbox := append(bearer(ticketOf(t, root, `[{"may":["write"],"run":"acme:a","epoch":1}]`)), "Run-Epoch", "1")
	h.enqueue("acme:a", "acme:t", "", backend...)
	h.claim("", backend...)
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k","agent":"payments"}]}`, sandbox...)
	h.enqueue("acme:early", string(childrun.CallOf("taken").Thread("acme:t")), "", page...)
	r := h.must(200, "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k","agent":"reviewer"},{"key":"taken"}]}`, append([]string{"Run-Epoch", "1"}, backend...)...)
	h.has(r, "calls.#.ended", "[false,true]")
	child := string(childrun.CallOf("k").Thread("acme:t"))
	h.claim(`,"agent":"reviewer"`, backend...)
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"threadId":"`+child+`","onBusy":"enqueue","agent":"echo"}`, page...)
	h.write(child, raisesInterrupt, backend)

	decision := resumeIn(child, `"status":"cancelled"`)
	begin := `{"type":"RUN_STARTED",` + decision[1:]
	h.problem(403, "forbidden", "PUT", "/v1/stream/runs/acme:forged", "["+begin+","+finished()+"]", page...)
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"agent":"echo",`+decision[1:], page...)
	h.problem(403, "forbidden", "POST", "/v1/runs", `{"runId":"acme:own/1",`+decision[1:], scratch...)
	h.problem(404, "run_not_found", "POST", "/v1/runs/acme:own%2F2/events", begin+finished(), scratch...)
	h.must(201, "POST", "/v1/runs", `{"runId":"acme:own/3","threadId":"`+child+`","started":false}`, scratch...)
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:own%2F3/events", begin+finished(), scratch...)
	h.has(h.must(201, "POST", "/v1/runs", decision, page...), "agent", `"reviewer"`, "callerRunId", `"acme:a"`)
}
