package apitest

import (
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

func TestRunsOfAUser(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := func(grants string) []string { return []string{"Authorization", "Bearer " + ticketOf(t, root, grants)} }
	backend, user := as(`[{"may":["create"],"prefix":"acme:"}]`), as(`[{"may":["create","write","delete"],"prefix":"acme:ana/"}]`)
	for _, ids := range [][2]string{{"acme:1", "acme:ana/chat"}, {"acme:2", "acme:ben/chat"}} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+ids[0]+`","threadId":"`+ids[1]+`","input":{"messages":[{"id":"m","role":"user","content":"parcel"}]}}`, backend...)
	}
	for _, c := range []struct {
		query, runs, count string
		as                 []string
	}{
		{"threadPrefix=acme:ana/", `["acme:1"]`, "1", backend},
		{"threadPrefix=acme:ana/&prefix=acme:2", `[]`, "0", backend},
		{"prefix=acme:ana/", `[]`, "0", backend},
		{"", `["acme:1"]`, "1", user},
		{"prefix=acme:", `["acme:1"]`, "1", user},
		{"prefix=acme:ana/", `[]`, "0", user},
		{"prefix=acme:2", `[]`, "0", user},
		{"threadPrefix=acme:ben/", `[]`, "0", user},
		{"", `["acme:1"]`, "1", as(`[{"may":["read"],"prefix":"acme:ana/"},{"may":["read"],"prefix":"acme:cem/"}]`)},
	} {
		h.has(h.get("/v1/runs?"+c.query, c.as...), "runs.#.runId", c.runs)
		h.has(h.get("/v1/search?q=parcel&"+c.query, c.as...), "hits.#.runId", c.runs)
		h.has(h.get("/v1/stats?since=0&"+c.query, c.as...), "runs.running", c.count)
		h.has(h.get("/v1/changes?"+c.query, c.as...), "changes.#.runId", c.runs, "next", "2")
	}
	h.problem(400, "bad_request", "GET", "/v1/runs?thread_prefix=acme:ana/", "", backend...)
	h.problem(400, "bad_request", "GET", "/v1/threads?threadPrefix=acme:ana/", "", backend...)

	h.must(200, "GET", "/v1/runs/acme:1/transcript", "", user...)
	for _, refused := range [][2]string{
		{"GET", "acme:2"}, {"GET", "acme:unknown"}, {"POST", "acme:2/cancel"},
		{"GET", "acme:1/records"}, {"POST", "acme:1/events"}, {"POST", "acme:1/lease"}, {"PATCH", "acme:1"}, {"DELETE", "acme:1"},
	} {
		h.problem(403, "forbidden", refused[0], "/v1/runs/"+refused[1], "", user...)
	}
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:1/cancel", "{}", as(`[{"may":["read"],"prefix":"acme:ana/"}]`)...)
	h.must(202, "POST", "/v1/runs/acme:1/cancel", "{}", user...)
}
