package apitest

import (
	"testing"

	"github.com/runlog/runlog/event"
)

// twoFailures has two failed payments beside a sleep. The agent has thrown the error of the rent.
var twoFailures = records(
	`{"begin":"rent#1"}`, `{"begin":"fee#1"}`, `{"begin":"pause#1","until":1}`, `{"step":"pause#1","value":null}`, `{"begin":"poll#1"}`,
	`{"step":"rent#1","error":"down"}`, `{"step":"fee#1","error":"down"}`, `{"failure":{"message":"down"},"by":["rent#1"]}`,
) + agentFailed

func TestARetryNamesTheFailuresThatItKeeps(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", twoFailures)
	h.problem(400, "bad_request", "POST", "/v1/runs/a/retry", `{"retryKept":true,"from":"fee#1"}`)
	for _, status := range []int{201, 200} {
		h.has(h.must(status, "POST", "/v1/runs/a/retry", ""), "keptFailures", `{"names":["fee#1"],"omitted":0}`)
	}
	h.hasMovedOn("a", `{"retryKept":true}`)
}

func TestARetryOfKeptFailuresKeepsNone(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", twoFailures)
	h.has(h.must(201, "POST", "/v1/runs/a/retry", `{"retryKept":true}`), "keptFailures", "")
	h.has(h.must(200, "POST", "/v1/runs/a/retry", ""), "keptFailures", "")
}

func TestKeptFailuresNeedWrite(t *testing.T) {
	t.Parallel()
	root := event.NewAccessKey()
	h := start(t, secured(root))
	h.must(200, "POST", "/v1/runs/acme:r/events", userMessageIn("u", `"Q"`)+twoFailures, bearer(root.Text())...)
	page := bearer(ticketOf(t, root, `[{"may":["read","create"],"prefix":"acme:"}]`))
	h.must(403, "POST", "/v1/runs/acme:r/retry", `{"retryKept":true}`, page...)
	h.has(h.must(201, "POST", "/v1/runs/acme:r/retry", "", page...), "keptFailures", `{"names":[],"omitted":1}`)
}
