package apitest

import (
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

func TestTicketWithoutWriteStartsOnlyTheAgentThatItNames(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	for _, c := range []struct {
		grants, agent string
		status        int
	}{
		{`{"may":["create"],"thread":"t"}`, `null`, 201},
		{`{"may":["create"],"thread":"t"}`, `"refunds"`, 403},
		{`{"may":["create"],"thread":"t","runs":{"onBusy":"enqueue"}}`, `"refunds"`, 403},
		{`{"may":["create"],"thread":"t"},{"may":["write"],"thread":"other"}`, `"refunds"`, 403},
		{`{"may":["create"],"thread":"t","runs":{"agent":"support"}}`, `"refunds"`, 403},
		{`{"may":["create"],"thread":"t","runs":{"agent":"support"}},{"may":["create"],"thread":"t","runs":{"agent":"refunds"}}`, `"refunds"`, 201},
		{`{"may":["create"],"thread":"t"},{"may":["create"],"thread":"t","runs":{"agent":"refunds"}}`, `"refunds"`, 201},
		{`{"may":["create"],"thread":"t"},{"may":["create"],"thread":"t","runs":{"agent":"support"}}`, `"refunds"`, 403},
		{`{"may":["create","write"],"thread":"t"}`, `"refunds"`, 201},
	} {
		r := h.do("POST", "/v1/runs", `{"threadId":"t","agent":`+c.agent+`}`, bearer(ticketOf(t, root, "["+c.grants+"]"))...)
		if r.status != c.status {
			t.Errorf("%s with the agent %s: %s", c.grants, c.agent, r)
		}
		if c.status == 403 {
			h.has(r, "member", `"agent"`)
		}
	}
}

func TestDeletionMustSayWhatHappensToChildren(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"caller","threadId":"t","holder":"h"}`)
	h.must(200, "POST", "/v1/runs/caller/calls", `{"calls":[{"key":"k"}]}`, "Run-Epoch", "1")
	child := "/v1/runs/" + childOf("t", "k")
	for _, query := range []string{"", "?cancel=true"} {
		h.problem(409, "has_children", "DELETE", "/v1/threads/t"+query, "")
	}
	h.has(h.get("/v1/runs/caller"), "status", `"running"`, "cancelRequested", "")

	h.must(204, "DELETE", "/v1/threads/t?cancel=true&children=false", "")
	h.must(200, "GET", child, "")
	h.problem(409, "has_children", "DELETE", "/v1/threads/t", "")
	h.must(204, "DELETE", "/v1/threads/t?cancel=true&children=true", "")
	h.must(410, "GET", child, "")

	// A thread that only has a similar name is no child.
	h.must(201, "POST", "/v1/runs", `{"threadId":"t/notes"}`)
	h.must(204, "DELETE", "/v1/threads/t", "")
}

func TestStateContinuesFromEarlierTurnsByDefault(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend := bearer(root.Text())
	for _, id := range []string{"first", "second"} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+id+`","threadId":"t"}`, backend...)
		delta := `{"type":"STATE_DELTA","delta":[{"op":"add","path":"/` + id + `","value":1}]}`
		h.must(200, "POST", "/v1/runs/"+id+"/events", "["+delta+","+finished()+"]", backend...)
	}
	h.has(h.get("/v1/runs/second/state", backend...), "state", `{"first":1,"second":1}`)

	oneRun := func(id string) []string { return bearer(ticketOf(t, root, `[{"may":["read"],"run":"`+id+`"}]`)) }
	h.has(h.get("/v1/runs/first/state", oneRun("first")...), "state", `{"first":1}`)
	h.mentions(h.problem(403, "forbidden", "GET", "/v1/runs/second/state", "", oneRun("second")...), "scope=run")
	h.has(h.get("/v1/runs/second/state?scope=run", oneRun("second")...), "state", `{"second":1}`)
}
