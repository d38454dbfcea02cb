package apitest

import (
	"testing"

	"github.com/runlog/runlog/raftlog"
)

func TestListOfAgents(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "PATCH", "/v1/agents/one", `{"concurrency":1}`)
	h.must(200, "PATCH", "/v1/agents/idle", `{"keepWaiting":true}`)
	h.must(200, "PATCH", "/v1/agents/stopped", `{"paused":true}`)
	h.enqueue("first", "a:1", `,"agent":"one"`)
	h.enqueue("second", "b:1", `,"agent":"one"`)
	h.enqueue("behind", "b:1", `,"agent":"one"`+enqueue)
	h.enqueue("paused", "p", `,"agent":"stopped"`)
	h.enqueue("unnamed", "u", "")
	h.has(h.claim(`,"agent":"one"`), "runs.#.runId", `["first"]`)

	h.has(h.get("/v1/agents"), "paused", "false", "agents.#.agent", `["","idle","one","served","stopped"]`,
		"agents.#.hosts", "[0,0,0,1,0]", "agents.#.running", "[0,0,1,0,0]", "agents.1.keepWaiting", "true", "agents.2.concurrency", "1",
		"agents.#.waiting", `[{"host":1},{},{"limit":1,"thread":1},{},{"pause":1}]`)
	h.has(h.get("/v1/stats?since=0"), "runs.running", "5", "waits", `{"host":1,"limit":1,"pause":1,"thread":1}`)
	h.has(h.get("/v1/stats?since=0&prefix=first"), "runs.running", "1", "waits", "")

	h.node.err = raftlog.ErrUnavailable
	h.problem(503, "unavailable", "GET", "/v1/agents", "")
}

func TestConcurrencyAlsoHoldsWithoutAClaim(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "PATCH", "/v1/agents/", `{"concurrency":1}`)
	h.enqueue("first", "a:1", "")
	h.claim("")
	h.has(h.enqueue("second", "b:1", ""), "wait.for", `"limit"`)
	h.has(h.get("/v1/runs?wait=limit"), "runs.#.runId", `["second"]`, "runs.0.wait.for", `"limit"`)
	h.has(h.problem(409, "not_ready", "POST", "/v1/runs/second/lease", `{"holder":"x"}`), "wait.for", `"limit"`)
	h.must(200, "POST", "/v1/runs/first/lease", `{"holder":"x","steal":true,"ifEpoch":1}`)
	h.must(200, "POST", "/v1/runs/first/events", finished(), "Run-Epoch", "2")
	h.has(h.get("/v1/runs/second"), "wait.for", `"host"`)
	h.must(200, "POST", "/v1/runs/second/lease", `{"holder":"x"}`)
}
