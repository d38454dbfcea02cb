package apitest

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway/internal/names"
)

// Each filter that a route accepts can leave out the data of Bob, alone and together with each other filter.
func TestFiltersAreApplied(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"bob:1","threadId":"bob:t","agent":"bob","metadata":{"user":"bob"},"input":{"messages":[{"id":"m","role":"user","content":"hello"}]}}`)
	h.claim(`,"agent":"bob"`)
	h.end("bob:1", `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"bob:tool","delta":"{}"}`+raisesInterrupt)
	h.must(200, "PATCH", "/v1/threads/bob:t", `{"metadata":{"user":"bob"}}`)
	h.must(201, "PUT", "/v1/schedules/bob:s", `{"cron":"@daily"}`)
	h.must(201, "PUT", "/v1/stream/bob:s", "")
	keeps := map[string]string{"prefix": "bob:", "threadId": "bob:t", "agent": "bob", "metadata": "user=bob", "tool": "bob:tool", "until": "9000000000000", "q": "hello"}
	drops := map[string]string{"status": "cancelled", "since": "9000000000000", "until": "1", "lease": "held", "wait": "host", "minDurationMs": "9000000", "metadata": "user=ana"}
	for _, r := range h.routes() {
		if !strings.HasPrefix(r.path, "/v1/") {
			continue // only the API has filters. The q of /docs searches the manual
		}
		route, filters := r.method+" "+r.path, appliedFilters(r.method, r.path)
		shows := func(values map[string]string) bool {
			query := url.Values{}
			if strings.HasSuffix(route, "search") {
				query.Set("q", "hello")
			}
			if strings.HasSuffix(route, "stats") {
				query.Set("since", "1")
			}
			for name, value := range values {
				query.Set(name, value)
			}
			return strings.Contains(string(h.must(200, "GET", route[len("GET "):]+"?"+query.Encode(), "").body), "bob:")
		}
		for _, kept := range filters {
			if keeps[kept] == "" {
				continue
			}
			if !shows(map[string]string{kept: keeps[kept]}) {
				t.Errorf("%s with %s lacks what it selects", route, kept)
			}
			for _, name := range filters {
				values := map[string]string{kept: keeps[kept]}
				if values[name] = drops[name]; values[name] == "" {
					values[name] = "ana"
				}
				if name != "expiresWithinMs" && name != "children" && shows(values) { // these need a leader, or a child
					t.Errorf("%s ignores %s in %v", route, name, values)
				}
			}
		}
	}
}

func TestListsWithOnlyFailedChildren(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", `,"agent":"chat"`)
	h.host(200, 1, h.claimOne("chat")+"/calls", `{"calls":[{"key":"x","agent":"good"},{"key":"y","agent":"bad"}]}`)
	h.node.skip(1e9)
	h.end(h.claimOne("bad"), agentFailed)
	for _, list := range []string{"runs", "threads"} {
		h.has(h.get("/v1/"+list), list+".#", "3")
		h.has(h.get("/v1/"+list+"?children=failed"), list+".#.agent", `["bad","chat"]`)
	}
}

func TestThreadsWithoutChildren(t *testing.T) {
	t.Parallel()
	h := start(t)
	const likeAChild = "ana/0123456789abcdef"
	h.enqueue(likeAChild, likeAChild, `,"agent":"other"`)
	h.node.skip(1e9)
	h.enqueue("a", "t", `,"agent":"chat"`)
	h.host(200, 1, h.claimOne("chat")+"/calls", `{"calls":[{"key":"x","agent":"good"},{"key":"y","agent":"bad"},{"key":"z","defer":{}}]}`)
	h.node.skip(1e9)
	h.host(200, 1, h.claimOne("good")+"/calls", `{"calls":[{"key":"grandchild"}]}`)
	h.end(h.claimOne("bad"), agentFailed)
	h.enqueue("visitor", string(childrun.CallOf("x").Thread("t")), "")
	for range 2 {
		h.has(h.get("/v1/threads"), "threads.#", "6")
		page := h.get("/v1/threads?children=none&limit=1")
		h.has(page, "threads.#.threadId", `["t"]`)
		next := decodeResponse[struct{ NextCursor string }](t, page).NextCursor
		h.has(h.get("/v1/threads?children=none&cursor="+next), "threads.#.threadId", `["`+likeAChild+`"]`, "nextCursor", "")
		h.has(h.get("/v1/threads?children=none&prefix=t/"), "threads", "[]")
		h.flush()
	}
}

// appliedFilters returns the parameters of a route that select what it returns.
func appliedFilters(method, path string) []string {
	filters := strings.Fields("q prefix threadPrefix threadId status tool agent since until metadata lease holder wait " +
		"parentRunId callerRunId expiresWithinMs minDurationMs children")
	return slices.DeleteFunc(slices.Clone(names.Of(method, path).Query), func(name string) bool { return !slices.Contains(filters, name) })
}

func TestInterruptsOfAThread(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	for i, thread := range []string{"a:t", "a:u", "a:t"} {
		events := strings.Replace(refundInterrupt(thread, ""), `"id":"q"`, fmt.Sprintf(`"id":"q%d"`, i), 1)
		h.must(200, "POST", fmt.Sprintf("/v1/runs/a:%d/events", i), events, bearer(root.Text())...)
	}
	page := bearer(ticketOf(t, root, `[{"may":["read"],"thread":"a:t"}]`))
	first := h.must(200, "GET", "/v1/interrupts?threadId=a:t&limit=1", "", page...)
	h.has(first, "interrupts.#.interruptId", `["q2"]`)
	h.has(h.get("/v1/interrupts?threadId=a:t&cursor="+first.json(t, "nextCursor").(string), page...), "interrupts.#.interruptId", `["q0"]`)
	h.problem(403, "forbidden", "GET", "/v1/interrupts?threadId=a:u", "", page...)
}
