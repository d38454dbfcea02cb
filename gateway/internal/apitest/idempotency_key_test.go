package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/runs"
)

// keyed creates a run with an Idempotency-Key, and returns its id.
func (h *harness) keyed(key, thread string, as ...string) string {
	h.t.Helper()
	body := `{"threadId":"` + thread + `"}`
	if thread == "" {
		body = "{}"
	}
	return h.must(201, "POST", "/v1/runs", body, append([]string{"Idempotency-Key", key}, as...)...).json(h.t, "runId").(string)
}

func TestKeysOfAnOpenNodeBelongToTheTenant(t *testing.T) {
	t.Parallel()
	h := start(t)
	ids := map[string]bool{}
	for range 2 {
		for _, thread := range []string{"acme:1", "beta:1", "1"} {
			ids[h.keyed("m1", thread)] = true
		}
	}
	if len(ids) != 3 {
		t.Errorf("three tenants have the runs %v", ids)
	}
	h.must(201, "POST", "/v1/runs", `{"runId":"acme:m2","threadId":"acme:1"}`)
	for key, body := range map[string]string{"m1": `{"threadId":"acme:2"}`, "m2": `{"runId":"acme:m2","threadId":"acme:2"}`} {
		r := h.problem(409, "run_exists", "POST", "/v1/runs", body, "Idempotency-Key", key)
		if h.has(r, "run.threadId", `"acme:1"`); !strings.Contains(r.json(t, "detail").(string), "Idempotency-Key is in use") {
			t.Error(r)
		}
	}
}

func TestKeysOfAFrontendBelongToItsThread(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend, page := bearer(root.Text()), bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"acme:"}]`))
	ids := map[string]bool{}
	for range 2 {
		for _, id := range []string{h.keyed("daily", "acme:1", page...), h.keyed("daily", "acme:1", backend...), h.keyed("daily", "acme:2", page...), h.keyed("daily", "", page...)} {
			ids[id] = true
		}
	}
	if len(ids) != 4 {
		t.Errorf("four scopes have the runs %v", ids)
	}
}

// A run from before level 10 has an id that follows from its key without a scope.
func TestRepeatedRequestFindsARunWithAnUnscopedID(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	page := bearer(ticketOf(t, root, `[{"may":["create"],"prefix":"acme:"}]`))
	for name, c := range map[string]struct {
		config []func(*gateway.Config)
		as     []string
		other  string // a thread in another scope
		// The beginnings of the ids that the node chooses for a run in acme:1, and for one without a thread.
		prefix, prefixAlone string
	}{
		"open":    {other: "beta:1"},
		"backend": {[]func(*gateway.Config){secured(root)}, bearer(root.Text()), "beta:1", "acme:", ""},
		"page":    {[]func(*gateway.Config){secured(root)}, page, "acme:2", "acme:", "acme:"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := start(t, c.config...)
			unscoped := func(prefix, key, threadField string) string {
				id := string(runs.NewID(prefix, key))
				h.must(201, "POST", "/v1/runs", `{"runId":"`+id+`"`+threadField+`}`, append([]string{"Idempotency-Key", key}, c.as...)...)
				return id
			}
			const inThread = `,"threadId":"acme:1"`
			first, alone := unscoped(c.prefix, "k", inThread), unscoped(c.prefixAlone, "alone", "")
			deleted := event.RunID(unscoped(c.prefix, "deleted", inThread))
			h.node.commit(command.CancelRun{Run: deleted})
			h.node.commit(command.DeleteRun{Run: deleted})

			if h.keyed("k", "acme:1", c.as...) != first || h.keyed("alone", "", c.as...) != alone {
				t.Error("a repetition has made a second run")
			}
			h.problem(410, "run_deleted", "POST", "/v1/runs", `{"threadId":"acme:1"}`, append([]string{"Idempotency-Key", "deleted"}, c.as...)...)
			if h.keyed("k", c.other, c.as...) == first {
				t.Error("another scope has got the run")
			}
		})
	}
}
