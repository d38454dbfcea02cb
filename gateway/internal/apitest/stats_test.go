package apitest

import (
	"net/url"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/pricelist"
)

// pricedNode returns a node on which an input token of the model "priced" costs a tenth of a cent.
func pricedNode(t *testing.T) *testNode {
	return newNode(t, event.LevelCurrent, func(c *fsm.Config) { c.Prices = pricelist.OfInput(t, map[string]float64{"priced": 0.001}) })
}

func TestGroupsShowOnlyWhatTheCredentialMayRead(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := []string{"Authorization", "Bearer " + root.Text(), "Run-Epoch", "1"}
	h.must(201, "POST", "/v1/runs", `{"runId":"acme:r","holder":"h","leaseMs":600000,"metadata":{"user":"ana"}}`, as[:2]...)
	calls := h.must(200, "POST", "/v1/runs/acme:r/calls", `{"calls":[{"key":"k"}]}`, as...)
	child := decodeResponse[struct{ Calls []struct{ RunID string } }](t, calls).Calls[0].RunID
	exception := records(`{"failure":{"name":"CardError","message":"card 4242"},"by":["charge#1"]}`)
	h.must(200, "POST", "/v1/runs/acme:r/events", exception+`{"type":"RUN_ERROR","code":"agent_failed","message":"It failed."}`, as...)
	stats := func(grant, query string) httpResponse {
		return h.must(200, "GET", "/v1/stats?since=0&"+query, "", "Authorization", "Bearer "+ticketOf(t, root, "["+grant+"]"))
	}

	const shown, thrown = `[{"runId":"acme:r","message":"It failed."}]`, `[{"runId":"acme:r","message":"card 4242","step":"charge#1"}]`
	for _, c := range []struct{ grant, exceptions, examples string }{
		{`{"may":["read"],"prefix":""}`, `[]`, shown},
		{`{"may":["read"],"prefix":""},{"may":["write"],"prefix":"globex:"}`, `[]`, shown},
		{`{"may":["write"],"prefix":"acme:"}`, `["CardError"]`, thrown},
		{`{"may":["write"],"thread":"acme:r"}`, `["CardError"]`, thrown},
	} {
		h.has(stats(c.grant, "by=cause"), "groups.#.value", `["agent_failed"]`, "groups.#.exception", c.exceptions, "groups.#.example", c.examples)
	}

	// The filter for the child's thread does not hide its caller, but a credential for only the child does.
	ofChild, onlyChild := "threadId="+url.QueryEscape(child), `{"may":["read"],"run":"`+child+`"}`
	h.has(stats(`{"may":["read"],"prefix":"acme:"}`, ofChild+"&by=metadata.user"), "groups.#.value", `["ana"]`)
	h.has(stats(`{"may":["read"],"prefix":"acme:"}`, ofChild+"&metadata.user=ana&inheritMetadata=true&by=tenant"), "groups.#.value", `["acme"]`)
	h.has(stats(`{"may":["read"],"prefix":"acme:"}`, "metadata.user=ana"), "runs.failed", "1", "runs.running", "1")
	h.has(stats(`{"may":["read"],"prefix":"acme:"}`, "metadata.user=ana&inheritMetadata=false"), "runs.failed", "1", "runs.running", "0")
	list := func(grant, query string) httpResponse {
		return h.must(200, "GET", "/v1/runs?metadata.user=ana"+query, "", "Authorization", "Bearer "+ticketOf(t, root, "["+grant+"]"))
	}
	h.has(list(`{"may":["read"],"prefix":"acme:"}`, ""), "runs.#.runId", `["acme:r"]`)
	h.has(list(`{"may":["read"],"prefix":"acme:"}`, "&inheritMetadata=true"), "runs.#.runId", `["`+child+`","acme:r"]`)
	h.has(list(`{"may":["read"],"prefix":"acme:r/"}`, "&inheritMetadata=true"), "runs", `[]`)
	h.has(stats(onlyChild, "by=metadata.user"), "groups.#", "1", "groups.0.value", "")
	h.has(stats(onlyChild, "metadata.user=ana&inheritMetadata=true&by=tenant"), "groups", "[]")
	h.has(stats(`{"may":["read"],"prefix":"globex:"}`, "by=tenant&interval=hour"), "groups", "[]", "intervals", "[]")
}

func TestLostRunsHaveACause(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range []event.RunID{"first", "second"} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+string(run)+`","holder":"h"}`)
		h.node.expire(run)
	}
	h.must(200, "POST", "/v1/runs/fails/events", turnIn("t", "", turnFails))
	h.must(200, "POST", "/v1/runs/completes/events", turnIn("t", "", turnEnds))
	h.has(h.get("/v1/stats?since=0&by=cause"), "groups.#.runs.lost", "[2,0]", "groups.#.runs.failed", "[0,1]", "groups.0.value", `"host_lost"`, "runs.completed", "1")
}

func TestReplyWithoutTokensIsNotFree(t *testing.T) {
	t.Parallel()
	h := serve(t, pricedNode(t))
	const unmetered, counted = `"usage":[{"model":"priced"}]}`, `"usage":[{"model":"priced","inputTokens":2,"outputTokens":0}]}`
	for tenant, record := range map[string]string{
		"a": `{"step":"model#1","value":"hi",` + unmetered,
		"b": `{"step":"model#1","error":"429",` + unmetered,
		"c": `{"retry":"model#1","error":"429",` + unmetered,
	} {
		h.must(200, "POST", "/v1/runs/"+tenant+":r/events", turnIn(tenant+":t", "", records(record)+`{"type":"RUN_FINISHED",`+counted))
	}
	const complete = `{"usd":0.002,"complete":true}`
	const incomplete = `{"usd":0.002,"complete":false,"gaps":[{"model":"priced","reason":"no_counts","detail":"inputTokens"}],"unmeteredModels":["priced"]}`
	h.has(h.get("/v1/stats?since=0&by=tenant"), "groups.#.cost", "["+incomplete+","+complete+","+complete+"]",
		"cost.unmeteredModels", `["priced"]`, "usage.0.cost.complete", "false")
	h.has(h.get("/v1/runs/a:r/usage"), "cost.own", incomplete)
}

func TestWrongStats(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, query := range []string{"by=", "by=customer", "by=metadata.", "interval=week", "interval=day&timeZone=Berlin", "timeZone=../UTC", "inheritMetadata=1"} {
		h.problem(400, "bad_request", "GET", "/v1/stats?"+query, "")
	}
}
