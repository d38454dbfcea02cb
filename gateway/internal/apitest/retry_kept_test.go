package apitest

import (
	"testing"

	"github.com/runlog/runlog/event/accesskey"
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

func TestKeptFailuresCanBeReadLater(t *testing.T) {
	t.Parallel()
	for options, names := range map[string]string{
		`{}`: `["fee#1"]`, `{"force":true}`: `["fee#1"]`, `{"retryKept":true}`: `[]`, `{"from":"poll#1","force":true}`: `[]`,
	} {
		h := start(t)
		h.hostedTurn("a", "", twoFailures)
		h.has(h.must(200, "GET", "/v1/runs/a/kept-failures", ""), "names", `[]`, "omitted", "0")
		retry := h.must(201, "POST", "/v1/runs/a/retry", options).json(t, "runId").(string)
		path := "/v1/runs/" + retry + "/kept-failures"
		h.has(h.must(200, "GET", path, ""), "names", names, "omitted", "0")

		h.append(retry, agentFailed)
		h.has(h.must(200, "GET", path, ""), "names", names, "omitted", "0")
	}
}

func TestKeptFailuresAreUnknownAfterTheNextRetry(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", twoFailures)
	retry := h.must(201, "POST", "/v1/runs/a/retry", "").json(t, "runId").(string)
	h.append(retry, agentFailed)
	h.must(201, "POST", "/v1/runs/"+retry+"/retry", "")
	h.problem(409, "not_retryable", "GET", "/v1/runs/"+retry+"/kept-failures", "")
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
	root := accesskey.New()
	h := start(t, secured(root))
	h.must(200, "POST", "/v1/runs/acme:r/events", userMessageIn("u", `"Q"`)+twoFailures, bearer(root.Text())...)
	page := bearer(ticketOf(t, root, `[{"may":["read","create"],"prefix":"acme:"}]`))
	h.must(403, "POST", "/v1/runs/acme:r/retry", `{"retryKept":true}`, page...)
	retry := h.must(201, "POST", "/v1/runs/acme:r/retry", "", page...)
	h.has(retry, "keptFailures", `{"names":[],"omitted":1}`)
	path := "/v1/runs/" + retry.json(t, "runId").(string) + "/kept-failures"
	h.has(h.must(200, "GET", path, "", page...), "names", `[]`, "omitted", "1")
	h.has(h.must(200, "GET", path, "", bearer(root.Text())...), "names", `["fee#1"]`, "omitted", "0")
}
