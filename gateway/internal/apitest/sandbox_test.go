package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

// The ticket of a sandbox can append to its run, renew and release its lease, and end the run. It can change nothing else.
func TestTicketOfASandbox(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	node := h.node
	operator := []string{"Authorization", "Bearer " + root.Text()}
	for _, run := range []string{
		`{"runId":"acme:job-1","threadId":"acme:42","holder":"sandbox","leaseMs":600000}`, `{"runId":"acme:other","threadId":"acme:42","holder":"sandbox","leaseMs":600000}`,
		`{"runId":"acme:next","threadId":"acme:42","holder":"sandbox","started":false}`, `{"runId":"globex:x","holder":"sandbox"}`,
	} {
		h.must(201, "POST", "/v1/runs", run, operator...)
	}
	h.must(200, "POST", "/v1/runs/acme:asked/events", `[{"type":"RUN_STARTED","threadId":"acme:42"},{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"r"}]}}]`, operator...)
	h.must(201, "PUT", "/v1/stream/acme:s", "", operator...)
	h.must(200, "POST", "/v1/locks/acme:l", `{"holder":"other"}`, operator...)

	// Both tickets have all verbs, because an epoch limits them to read and write.
	ticket := func(run string) []string {
		return []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read","write","create","delete"],"run":"`+run+`","epoch":1}]`)}
	}
	sandbox, next := ticket("acme:job-1"), ticket("acme:next")

	type call struct {
		method, path, body string
		as, headers        []string
	}
	epoch, plain := []string{"Run-Epoch", "1"}, []string{"Content-Type", "text/plain"}
	rejected := []call{
		{"POST", "/v1/runs", `{}`, sandbox, nil}, {"POST", "/v1/runs", `{"runId":"acme:new","threadId":"acme:42"}`, sandbox, nil},
		{"POST", "/v1/runs", `{"runId":"acme:job-1","threadId":"acme:42","holder":"thief"}`, sandbox, nil},
		{"POST", "/v1/runs/acme:new/events", started(), sandbox, nil}, {"PUT", "/v1/stream/runs/acme:new", "", sandbox, nil}, {"PUT", "/v1/stream/acme:new", "", sandbox, nil},
		{"POST", "/v1/runs/acme:job-1/lease", `{"holder":"thief","steal":true,"ifEpoch":1}`, sandbox, nil},
		{"POST", "/v1/stream/runs/acme:job-1", "[" + custom(1) + "]", sandbox, []string{"Content-Type", "application/json", "Run-Holder", "thief"}},
		{"POST", "/v1/locks/acme:new", `{"holder":"sandbox"}`, sandbox, nil}, {"DELETE", "/v1/locks/acme:l", "", sandbox, epoch},
		{"POST", "/v1/runs/acme:next/events", `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i","status":"resolved"}]}}`, next, epoch},
		{"POST", "/v1/runs/acme:other/events", custom(1), sandbox, epoch}, {"POST", "/v1/runs/acme:other/replay", "[" + started() + "]", sandbox, epoch},
		{"POST", "/v1/runs/globex:x/events", custom(1), sandbox, epoch}, {"POST", "/v1/stream/runs/acme:other", "[" + custom(1) + "]", sandbox, []string{"Content-Type", "application/json"}},
		{"PATCH", "/v1/runs/acme:other", `{"metadata":{"a":1}}`, sandbox, nil}, {"PATCH", "/v1/runs/acme:job-1", `{"retainMs":1000}`, sandbox, nil},
		{"PUT", "/v1/runs/acme:other/lease", `{}`, sandbox, epoch}, {"DELETE", "/v1/runs/acme:other/lease", "", sandbox, epoch},
		{"POST", "/v1/stream/acme:s", "x", sandbox, plain}, {"DELETE", "/v1/stream/acme:s", "", sandbox, nil},
		{"POST", "/v1/runs/acme:job-1/cancel", "", sandbox, nil}, {"DELETE", "/v1/runs/acme:job-1", "", sandbox, nil}, {"DELETE", "/v1/stream/runs/acme:job-1", "", sandbox, nil},
		{"DELETE", "/v1/threads/acme:42", "", sandbox, nil}, {"PUT", "/v1/cluster/retention", `{"maxAgeMs":null,"maxRuns":null}`, sandbox, nil},
		{"POST", "/v1/tickets", `{"grants":[{"may":["read"],"prefix":""}]}`, sandbox, nil}, {"POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, sandbox, nil},
	}
	for _, c := range rejected {
		before := node.Applied()
		if r := h.do(c.method, c.path, c.body, append(c.as, c.headers...)...); r.status != 403 || node.Applied() != before {
			t.Errorf("%s %s %s: %s, and %d changes", c.method, c.path, c.body, r, node.Applied()-before)
		}
	}
	before := node.Applied()
	if r := h.must(200, "POST", "/v1/append", `{"id":1,"runId":"acme:other","events":[`+custom(1)+`]}`+"\n", sandbox...); !strings.Contains(string(r.body), `"code":"forbidden"`) {
		t.Errorf("a stream of appends: %s", r)
	}
	if r := h.must(200, "PUT", "/v1/leases", `{"holder":"sandbox","runs":[{"runId":"acme:other","epoch":1},{"runId":"acme:job-1","epoch":1}]}`, sandbox...); !strings.Contains(string(r.body), `{"runId":"acme:other","ok":false,"code":"run_not_found"`) || !strings.Contains(string(r.body), `{"runId":"acme:job-1","ok":true`) {
		t.Errorf("renewed leases: %s", r)
	}
	if node.Applied() != before {
		t.Error("something was written")
	}

	for _, c := range []call{
		{"POST", "/v1/runs/acme:job-1/events", custom(1), sandbox, nil},
		{"POST", "/v1/stream/runs/acme:job-1", "[" + custom(2) + "]", sandbox, []string{"Content-Type", "application/json"}},
		{"PUT", "/v1/runs/acme:job-1/lease", `{}`, sandbox, epoch},
		{"DELETE", "/v1/runs/acme:job-1/lease", "", sandbox, epoch},
		{"POST", "/v1/runs/acme:job-1/events", finished(), sandbox, nil},
	} {
		if r := h.do(c.method, c.path, c.body, append(c.as, c.headers...)...); r.status/100 != 2 {
			t.Errorf("%s %s %s: %s", c.method, c.path, c.body, r)
		}
	}
	if r := h.must(200, "GET", "/v1/runs/acme:job-1", "", sandbox...); r.json(t, "status") != "completed" || r.json(t, "tail") != 4.0 {
		t.Errorf("%s", r)
	}
}

// When another host has taken the run over, the ticket can only read, whatever epoch a request names.
func TestTicketAfterATakeover(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	node := h.node
	operator := []string{"Authorization", "Bearer " + root.Text()}
	h.must(201, "POST", "/v1/runs", `{"runId":"acme:r","holder":"sandbox","leaseMs":600000}`, operator...)
	sandbox := []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read","write"],"run":"acme:r","epoch":1}]`)}
	h.must(200, "POST", "/v1/runs/acme:r/events", custom(1), sandbox...)
	h.must(200, "POST", "/v1/runs/acme:r/lease", `{"holder":"next","steal":true,"ifEpoch":1}`, operator...)
	before := string(h.must(200, "GET", "/v1/runs/acme:r", "", operator...).body)
	for _, epoch := range []string{"", "1", "2"} {
		headers := sandbox
		if epoch != "" {
			headers = append(sandbox[:2:2], "Run-Epoch", epoch)
		}
		for _, c := range []struct{ method, path, body string }{
			{"POST", "/v1/runs/acme:r/events", custom(2)}, {"POST", "/v1/runs/acme:r/replay", "[" + started() + "," + custom(1) + "," + custom(2) + "]"},
			{"POST", "/v1/stream/runs/acme:r", "[" + custom(2) + "]"}, {"PATCH", "/v1/runs/acme:r", `{"metadata":{"a":1}}`},
			{"PUT", "/v1/runs/acme:r/lease", `{}`}, {"DELETE", "/v1/runs/acme:r/lease", ""},
		} {
			r := h.do(c.method, c.path, c.body, append(headers, "Content-Type", "application/json")...)
			missing := epoch == "" && r.status == 400 // a lease needs Run-Epoch
			if !missing && r.json(t, "code") != "fenced" {
				t.Errorf("%s %s at epoch %q: %s", c.method, c.path, epoch, r)
			}
		}
		h.do("POST", "/v1/append", `{"id":1,"runId":"acme:r","epoch":2,"events":[`+custom(2)+`]}`+"\n", sandbox...)
		h.do("PUT", "/v1/leases", `{"holder":"next","runs":[{"runId":"acme:r","epoch":2}]}`, sandbox...)
		h.do("DELETE", "/v1/leases", `{"holder":"next"}`, sandbox...)
	}
	if after := string(h.must(200, "GET", "/v1/runs/acme:r", "", sandbox...).body); after != before {
		t.Errorf("the run was %s and is %s, after %d entries", before, after, node.Applied())
	}
}
