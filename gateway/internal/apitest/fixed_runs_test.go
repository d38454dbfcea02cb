package apitest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

const freeSupport = `{"agent":"support","onBusy":"enqueue","limit":{"key":"user-7","max":1},"metadata":{"plan":"free"}}`

// pageGrant returns a grant with create on an object, and with runs unless they are empty.
func pageGrant(object, runs string) string {
	if runs != "" {
		runs = `,"runs":` + runs
	}
	return `{"may":["create"],` + object + runs + `}`
}

// newKey creates a key with grants.
func (h *harness) newKey(grants string, as []string) accesskey.Key {
	h.t.Helper()
	key, err := accesskey.Parse(h.must(201, "POST", "/v1/keys", `{"grants":`+grants+`}`, as...).json(h.t, "key").(string))
	if err != nil {
		h.t.Fatal(err)
	}
	return key
}

// write appends to a run that was claimed once.
func (h *harness) write(run, events string, as []string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/"+url.PathEscape(run)+"/events", events, append([]string{"Run-Epoch", "1"}, as...)...)
}

func TestGrantFixesRuns(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	grants := "[" + pageGrant(`"prefix":"acme:u/"`, freeSupport) + "]"
	for name, credential := range map[string]string{"ticket": ticketOf(t, root, grants), "key": h.newKey(grants, bearer(root.Text())).Text()} {
		page, thread := bearer(credential), `{"threadId":"acme:u/`+name+`"`
		h.has(h.must(201, "POST", "/v1/runs", thread+`,"onBusy":"reject"}`, page...), "agent", `"support"`, "limit.key", `"user-7"`, "metadata", `{"plan":"free"}`)
		h.problem(409, "thread_busy", "POST", "/v1/runs", thread+`,"onBusy":"reject"}`, page...)
		h.has(h.must(201, "POST", "/v1/runs", thread+`,"metadata":{"n":12345678901234567890}}`, page...), "wait.for", `"thread"`, "metadata", `{"n":12345678901234567890,"plan":"free"}`)
		h.has(h.must(201, "POST", "/v1/runs", thread+","+freeSupport[1:], page...), "metadata", `{"plan":"free"}`)
		for fields, refused := range map[string]string{
			`"agent":"payments"`: "agent", `"onBusy":"allow"`: "onBusy", `"onBusy":"interrupt"`: "onBusy", `"limit":{"key":"user-7","max":2}`: "limit",
			`"metadata":{"plan":"pro"}`: "metadata.plan", `"metadata":{"plan":null}`: "metadata.plan", `"metadata":{"plan":"free","pl\u0061n":"pro"}`: "metadata.plan",
			`"metadata":{"PLAN":"pro"}`: "metadata.plan", fmt.Sprint(`"startAt":`, farAhead): "startAt", `"started":false`: "started", `"holder":"h"`: "holder",
		} {
			h.has(h.problem(403, "forbidden", "POST", "/v1/runs", thread+","+fields+"}", page...), "member", `"`+refused+`"`)
		}
		h.problem(403, "forbidden", "PUT", "/v1/stream/runs/acme:u/put", started(), append(page, "Content-Type", "application/json")...)
	}
}

// The ticket, its key and the key's creator all fix values. None of them gets more from another.
func TestFixedRunsOfAChain(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	const own, thread = `"prefix":"acme:u/"`, `{"threadId":"acme:u/t"`
	creator := h.newKey("["+pageGrant(own, `{"metadata":{"plan":"free"}}`)+`,{"may":["keys"]}]`, bearer(root.Text()))
	key := h.newKey("["+pageGrant(own, `{"agent":"a"}`)+","+pageGrant(own, `{"agent":"b"}`)+"]", bearer(creator.Text()))
	page := func(runs string) []string { return bearer(ticketOf(t, key, "["+pageGrant(own, runs)+"]")) }

	h.has(h.must(201, "POST", "/v1/runs", thread+"}", page("")...), "agent", `"a"`, "metadata", `{"plan":"free"}`)
	h.has(h.must(201, "POST", "/v1/runs", thread+`,"agent":"b"}`, page("")...), "agent", `"b"`)
	h.has(h.must(201, "POST", "/v1/runs", thread+"}", page(`{"agent":"b","metadata":{"user":7}}`)...), "agent", `"b"`, "metadata", `{"user":7,"plan":"free"}`)
	for _, runs := range []string{`{"agent":"c"}`, `{"agent":""}`, `{"metadata":{"plan":"pro"}}`, `{"limit":{"key":"bank","max":1}}`} {
		h.problem(403, "forbidden", "POST", "/v1/runs", thread+"}", page(runs)...)
	}
	h.problem(403, "forbidden", "POST", "/v1/runs", thread+`,"agent":"c"}`, page("")...)

	unnamed := bearer(ticketOf(t, root, "["+pageGrant(own, `{"agent":""}`)+"]"))
	h.has(h.must(201, "POST", "/v1/runs", thread+"}", unnamed...), "agent", "")
	h.problem(403, "forbidden", "POST", "/v1/runs", thread+`,"agent":"a"}`, unnamed...)
}

func TestResumesAndRetriesKeepTheirValues(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	backend, page := bearer(root.Text()), bearer(ticketOf(t, root, "["+pageGrant(`"thread":"acme:t"`, freeSupport)+"]"))
	free := bearer(ticketOf(t, root, "["+pageGrant(`"thread":"acme:t"`, "")+"]"))
	h.enqueue("acme:a", "acme:t", `,"agent":"billing","limit":{"key":"bank","max":5},"metadata":{"plan":"pro","secret":1}`, backend...)
	h.claim(`,"agent":"billing"`, backend...)
	h.write("acme:a", raisesInterrupt, backend)

	decision := strings.TrimSuffix(resumeIn("acme:t", `"status":"resolved"`), "}")
	h.problem(403, "forbidden", "POST", "/v1/runs", decision+`,"agent":"payments"}`, page...)
	h.has(h.problem(403, "forbidden", "POST", "/v1/runs", decision+`,"agent":"payments"}`, free...), "member", `"agent"`)
	for _, fields := range []string{`,"agent":"support"`, `,"agent":"billing"`, ""} {
		r := h.must(201, "POST", "/v1/runs", decision+fields+"}", page...)
		h.has(r, "agent", `"billing"`, "limit.key", `"bank"`, "metadata", `{"plan":"pro","secret":1}`)
		id := r.json(t, "runId").(string)
		if fields != "" {
			h.must(202, "POST", "/v1/runs/"+id+"/cancel", "", page...)
			continue
		}
		h.claim(`,"agent":"billing"`, backend...)
		h.write(id, agentFailed, backend)
		h.has(h.must(201, "POST", "/v1/runs/"+id+"/retry", "", page...), "agent", `"billing"`, "limit.key", `"bank"`, "metadata", `{"plan":"pro","secret":1}`)
	}
}

// With write, a grant still fixes what its credential creates: by appends, by calls, and afterwards by patches.
func TestFixedRunsOfAWriter(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	host := bearer(ticketOf(t, root, `[{"may":["create","write"],"prefix":"acme:","runs":`+freeSupport+`}]`))
	asHost := append([]string{"Run-Epoch", "1"}, host...)
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:new/events", started(), host...)
	h.enqueue("acme:a", "acme:t", "", host...)
	h.claim(`,"agent":"support"`, host...)
	h.problem(403, "forbidden", "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k","agent":"payments"}]}`, asHost...)
	h.must(200, "POST", "/v1/runs/acme:a/calls", `{"calls":[{"key":"k"}]}`, asHost...)
	h.has(h.get("/v1/runs/"+childOf("acme:t", "k"), host...), "agent", `"support"`, "metadata", `{"plan":"free"}`)
	h.problem(403, "forbidden", "PATCH", "/v1/runs/acme:a", `{"metadata":{"plan":null}}`, host...)
	h.must(200, "PATCH", "/v1/runs/acme:a", `{"metadata":{"title":"x"}}`, host...)
}

// A frontend that works on an open node gets the same runs as on a secure one.
func TestOpenTicketCarriesItsRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	ticket := h.must(201, "POST", "/v1/tickets", `{"grants":[`+pageGrant(`"thread":"acme:t"`, freeSupport)+`]}`).json(t, "ticket").(string)
	h.has(h.must(201, "POST", "/v1/runs", `{"threadId":"acme:t"}`, bearer(ticket)...), "agent", `"support"`, "limit.max", "1")
	h.has(h.must(201, "POST", "/v1/runs", `{"threadId":"acme:other"}`, bearer(ticket)...), "agent", "")
}
