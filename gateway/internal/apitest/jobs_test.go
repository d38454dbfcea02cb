package apitest

import (
	"fmt"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event/accesskey"
)

// jobThread creates runs in a thread. A run and its interrupt have the same id.
type jobThread struct {
	h  *harness
	id string
}

const asJob = `"newBranch":true,`

func saying(id string) string {
	return fmt.Sprintf(`"input":{"messages":[{"id":"rules","role":"system","content":"s"},{"id":%q,"role":"user","content":"Refund"}]}`, id)
}

// requestApproval plays a run that asks for an approval.
func (th jobThread) requestApproval(run, fields string, headers ...string) {
	id := th.id + "-" + run
	th.h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,%s}`, id, th.id, fields), headers...)
	th.h.must(200, "POST", "/v1/runs/"+id+"/events", callOf(id, "refund", "{}")+interruptAbout(id, id))
}

// decide creates a run with a decision, and checks which run it follows.
func (th jobThread) decide(run, interrupted, decision, fields, wantParent string) {
	th.h.t.Helper()
	const form = `{"runId":"%[1]s-%[2]s","threadId":%[1]q,%[5]s"input":{"resume":[{"interruptId":"%[1]s-%[3]s",%[4]s}]}}`
	created := th.h.must(201, "POST", "/v1/runs", fmt.Sprintf(form, th.id, run, interrupted, decision, fields))
	if wantParent != "" {
		wantParent = th.id + "-" + wantParent
	}
	first := th.h.must(200, "GET", "/v1/runs/"+th.id+"-"+run+"/events", "")
	if gjson.GetBytes(created.body, "parentRunId").Str != wantParent || gjson.GetBytes(first.body, "events.0.event.parentRunId").Str != wantParent {
		th.h.t.Errorf("%s must follow %q: %s\n%s", run, wantParent, created, first)
	}
}

// isOutdated checks that an approval is rejected, because it would follow a branch without the interrupted run.
func (th jobThread) isOutdated(interrupted, fields string) {
	th.h.t.Helper()
	body := fmt.Sprintf(`{"threadId":%[1]q,%[3]s"input":{"resume":[{"interruptId":"%[1]s-%[2]s",%[4]s}]}}`, th.id, interrupted, fields, approved)
	th.h.has(th.h.problem(409, "interrupt_outdated", "POST", "/v1/runs", body), "runId", fmt.Sprintf(`"%s-%s"`, th.id, interrupted))
}

func (th jobThread) end(run, last string) {
	th.h.must(200, "POST", "/v1/runs/"+th.id+"-"+run+"/events", last)
}

func TestDecisionReturnsToItsJob(t *testing.T) {
	t.Parallel()
	th := jobThread{start(t), "t"}
	th.requestApproval("a", asJob+saying("a"))
	th.requestApproval("b", asJob+`"onBusy":"enqueue",`+saying("b"))
	th.requestApproval("b2", saying("b2"))
	th.requestApproval("c", asJob+`"input":{"order":3}`)
	th.requestApproval("d", asJob+`"input":{"order":4}`)

	th.decide("failed", "a", approved, "", "a")
	th.end("failed", turnFails)
	th.decide("again", "a", approved, "", "failed")
	th.decide("queued", "b", approved, `"onBusy":"enqueue",`, "b2")
	th.decide("behind", "b2", approved, `"onBusy":"enqueue",`, "queued")
	th.decide("denied", "c", `"status":"resolved","payload":false`, "", "c")
	th.isOutdated("d", `"parentRunId":"t-a",`)
	th.isOutdated("d", asJob)
	th.decide("chosen", "d", `"status":"resolved","payload":{"type":"reject"}`, `"parentRunId":"t-a",`, "a")
}

func TestJobsOutlastTheirFirstRuns(t *testing.T) {
	t.Parallel()
	th := jobThread{start(t), "t"}
	th.requestApproval("a", asJob+saying("a"))
	th.requestApproval("b", asJob+saying("b"))
	th.decide("paid", "a", approved, "", "a")
	th.end("paid", turnEnds)
	th.requestApproval("c", asJob+saying("c"))
	th.requestApproval("d", asJob+saying("d"))
	for _, run := range []string{"a", "b"} {
		th.h.must(204, "DELETE", "/v1/runs/t-"+run, "")
	}
	th.decide("later", "c", approved, "", "c")
}

func TestDecisionDoesNotReturnToAReplacedRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	for name, edit := range map[string]string{
		"same-message": saying("a"),
		"submit":       `"onBusy":"interrupt",` + saying("b"),
		"transport":    `"independent":false,"onBusy":"reject",` + saying("b"),
		"route":        `"onBusy":"enqueue","input":{"messages":[{"id":"b","role":"user","content":"x","metadata":{"ai-sdk":{"answerId":"r"}}}]}`,
		"cancels":      `"input":{"resume":[{"interruptId":"cancels-first","status":"cancelled"}]}`,
	} {
		th := jobThread{h, name}
		th.requestApproval("first", asJob+saying("first"))
		th.requestApproval("a", asJob+saying("a"))
		th.requestApproval("edit", asJob+edit)
		th.requestApproval("c", asJob+saying("c"))
		th.isOutdated("a", "")
		th.decide("replacement", "edit", approved, "", "edit")
		th.decide("wanted", "a", approved, `"parentRunId":"`+name+`-a",`, "a")
	}

	chat := jobThread{h, "chat"}
	chat.requestApproval("a", saying("a"))
	chat.requestApproval("b", asJob+saying("b"))
	chat.requestApproval("c", asJob+saying("c"))
	chat.isOutdated("a", "")
	chat.isOutdated("b", "")
	chat.decide("newest", "c", approved, "", "")

	inner := jobThread{h, "inner"}
	inner.requestApproval("a", asJob+saying("a"))
	inner.requestApproval("turn", saying("turn"))
	inner.requestApproval("edit", `"parentRunId":"inner-a",`+saying("edit"))
	inner.requestApproval("b", asJob+saying("b"))
	inner.isOutdated("turn", "")
	inner.decide("kept", "a", approved, "", "edit")

	unmarked := jobThread{h, "unmarked"} // as an older node creates it
	unmarked.requestApproval("a", asJob+saying("a"))
	h.must(200, "POST", "/v1/runs/b/events", `{"type":"RUN_STARTED","threadId":"unmarked","parentRunId":"b"}`+turnEnds)
	unmarked.isOutdated("a", "")
}

func TestApprovalDoesNotFollowAQueuedEdit(t *testing.T) {
	t.Parallel()
	th := jobThread{start(t), "t"}
	th.requestApproval("a", saying("a"))
	th.h.must(201, "POST", "/v1/runs", `{"runId":"t-open","threadId":"t"}`)
	th.h.must(201, "POST", "/v1/runs", `{"threadId":"t","newBranch":true,"independent":false,"onBusy":"enqueue"}`)
	th.isOutdated("a", `"onBusy":"enqueue",`)
}

func TestQueuedRunCancelsOnlyInterruptsOfItsJob(t *testing.T) {
	t.Parallel()
	h := start(t)
	for name, c := range map[string]struct{ queued, want string }{
		"job":      {asJob + saying("b"), "pending"},
		"decision": {`"input":{"resume":[{"interruptId":"decision-first",` + approved + `}]}`, "pending"},
		"turn":     {`"parentRunId":"turn-first",` + saying("b"), "pending"},
		"message":  {saying("b"), "cancelled"},
		"edit":     {asJob + `"independent":false,` + saying("b"), "cancelled"},
	} {
		th := jobThread{h, name}
		th.requestApproval("first", asJob+saying("first"))
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"%s-a","threadId":%[1]q,%s}`, name, asJob+saying("a")))
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"threadId":%q,"onBusy":"enqueue",%s}`, name, c.queued))
		th.end("a", callOf("c", "refund", "{}")+interruptAbout("q", "c"))
		thread := h.must(200, "GET", "/v1/threads/"+name, "")
		if got := gjson.GetBytes(thread.body, `interrupts.#(interruptId=="q").status`).Str; got != c.want {
			t.Errorf("after a queued %s, the interrupt is %s, want %s", name, got, c.want)
		}
	}
}

func TestMarksOfRequests(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	asRoot := bearer(root.Text())
	asPage := bearer(ticketOf(t, root, `[{"may":["create"],"prefix":""}]`))
	asFixed := bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"","runs":{"onBusy":"allow"}}]`))
	const edit = `"resume":[{"interruptId":"q","status":"resolved","payload":{"approved":true,"editedArgs":{"euros":1}}`
	const asSubmit = `"onBusy":"reject","input":{"messages":[],` + edit + `}]}`
	const trusted, independent = `{"runlog.trustedEdits":true}`, `{"runlog.independent":true}`
	for thread, c := range map[string]struct {
		fields  string
		headers []string
		want    string
	}{
		"staff":        {`"input":{` + edit + `}]}`, asRoot, trusted},
		"http":         {asSubmit, asRoot, trusted},
		"no-edit":      {`"input":{"resume":[{"interruptId":"q",` + approved + `}]}`, asRoot, ""},
		"langchain":    {`"input":{"resume":[{"interruptId":"q","status":"resolved","payload":{"decisions":[{"type":"edit"}]}}]}`, asRoot, trusted},
		"page":         {`"input":{` + edit + `}]}`, asPage, ""},
		"submit":       {`"input":{` + edit + `,"metadata":{"runlog.forwarded":true}}]}`, asRoot, ""},
		"record":       {`"holder":"h","input":{` + edit + `}]}`, asRoot, ""},
		"job":          {asJob + saying("m"), asPage, independent},
		"job-rejects":  {asJob + `"onBusy":"reject",` + saying("m"), asRoot, independent},
		"fixed-onBusy": {asJob + saying("m"), asFixed, independent},
		"said-job":     {asJob + `"independent":true,"onBusy":"interrupt",` + saying("m"), asRoot, independent},
		"said-edit":    {asJob + `"independent":false,` + saying("m"), asRoot, ""},
	} {
		h.must(200, "POST", "/v1/runs/"+thread+"-1/events", refundInterrupt(thread, ""), asRoot...)
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"%s-2","threadId":%[1]q,%s}`, thread, c.fields), c.headers...)
		first := h.must(200, "GET", "/v1/runs/"+thread+"-2/events", "", asRoot...)
		if got := gjson.GetBytes(first.body, "events.0.event.metadata").Raw; got != c.want {
			t.Errorf("%s has the marks %s, want %s", thread, got, c.want)
		}
	}
}
