package apitest

import (
	"maps"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

// For a caller that may use one thread, all other runs are the same: those of other threads and tenants, deleted ones, and
// those that never existed. The responses have the same status, headers and text, and the node asks the leader equally often.
func TestForbiddenIsUnknown(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	operator := []string{"Authorization", "Bearer " + root.Text()}
	for id, thread := range map[string]string{"acme:mine": "acme:42", "acme:other": "acme:43", "acme:deleted": "acme:43", "globex:x": "globex:t"} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+id+`","threadId":"`+thread+`"}`, operator...)
	}
	h.must(200, "POST", "/v1/runs/acme:deleted/events", finished(), operator...)
	h.must(204, "DELETE", "/v1/runs/acme:deleted", "", operator...)

	as := []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read","write","create","delete"],"thread":"acme:42"}]`)}
	ask := func(method, path, body string, headers ...string) (r httpResponse, reads int64) {
		before := h.node.readIndexes.Load()
		r = h.do(method, path, body, append(headers, as...)...)
		return r, h.node.readIndexes.Load() - before
	}
	sse := []string{"Accept", "text/event-stream"}
	for _, c := range []struct {
		method, below, body string
		headers             []string
	}{
		{"GET", "", "", nil}, {"HEAD", "", "", nil}, {"GET", "/transcript", "", nil}, {"GET", "/tools", "", nil}, {"GET", "/markdown", "", nil}, {"GET", "/usage", "", nil}, {"GET", "/kept-failures", "", nil}, {"GET", "/retry", "", nil}, {"GET", "/private-list?name=chat", "", nil}, {"GET", "/first-input", "", nil}, {"GET", "/state?scope=thread", "", nil}, {"GET", "/outline", "", nil},
		{"GET", "/events", "", nil}, {"GET", "/events", "", sse}, {"GET", "/events?join=snapshot", "", sse}, {"GET", "?minOffset=1", "", nil},
		{"POST", "/events", custom(1), nil}, {"POST", "/events", started(), nil}, {"POST", "/replay", "[" + started() + "]", nil},
		{"PATCH", "", `{"metadata":{"a":1}}`, nil}, {"PATCH", "", `{"retainMs":1000}`, nil}, {"DELETE", "", "", nil},
	} {
		unknown, work := ask(c.method, "/v1/runs/acme:none"+c.below, c.body, c.headers...)
		unknown.header.Del("Date")
		if unknown.status != 404 || work == 0 {
			t.Errorf("%s %s of an unknown run: %s after %d questions", c.method, c.below, unknown, work)
		}
		for _, id := range []string{"acme:other", "acme:deleted", "globex:x"} {
			r, reads := ask(c.method, "/v1/runs/"+id+c.below, c.body, c.headers...)
			r.header.Del("Date")
			if r.String() != unknown.String() || reads != work || !maps.EqualFunc(r.header, unknown.header, func(a, b []string) bool { return len(a) == len(b) && a[0] == b[0] }) {
				t.Errorf("%s %s of %s: %s %v after %d questions, but for an unknown run %s %v after %d", c.method, c.below, id, r, r.header, reads, unknown, unknown.header, work)
			}
		}
	}
	if r, _ := ask("GET", "/v1/runs/acme:mine", ""); r.status != 200 {
		t.Errorf("the caller's own run: %s", r)
	}
}
