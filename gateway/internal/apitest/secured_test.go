package apitest

import (
	"crypto/ed25519"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
)

// oneRoot knows one root key.
type oneRoot struct{ accesskey.Key }

func (r oneRoot) RootKey(id string) (ed25519.PublicKey, bool) {
	public := r.Public()
	return public[:], id == string(r.ID)
}

// secured gives a node access control.
func secured(root accesskey.Key) func(*gateway.Config) {
	return func(cfg *gateway.Config) {
		cfg.Access = access.New(access.Config{Roots: oneRoot{root}})
	}
}

func ticketOf(t testing.TB, key accesskey.Key, grants string) string {
	t.Helper()
	list, err := event.ParseGrants([]byte(grants))
	if err != nil {
		t.Fatal(err)
	}
	ticket, _, err := access.NewTicket(key, list, "", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return ticket
}

// Every route declares what it needs. Only these serve somebody without a credential.
func TestEveryRouteIsClosed(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	public := map[string]bool{
		"GET /": true, "GET /healthz": true, "GET /readyz": true, "GET /openapi.json": true, "GET /js/client.tgz": true,
		"GET /python/": true, "GET /python/:file": true, "GET /llms.txt": true,

		"OPTIONS /v1/stream/*name": true, "OPTIONS /streams/*name": true,
	}
	useless := ticketOf(t, root, `[{"may":["read","write","create","delete"],"prefix":"nobody:"}]`)
	fill := strings.NewReplacer(":runId", "r", ":threadId", "t", ":name", "l", "*name", "s", ":id", "n")
	for _, r := range h.routes() {
		name := r.method + " " + r.path
		if public[name] || strings.HasPrefix(r.path, "/ui") || strings.HasPrefix(r.path, "/docs") {
			continue
		}
		if got := h.do(r.method, fill.Replace(r.path), ""); got.status != 401 {
			t.Errorf("%s without a credential: %s", name, got)
		}
		// Lists are empty for this caller. Other routes ask for an object that it does not cover, or need a body.
		got := h.do(r.method, fill.Replace(r.path), "{}", "Authorization", "Bearer "+useless, "Run-Epoch", "1")
		if name == "POST /v1/runs" || name == "POST /v1/append" {
			continue // the caller may create runs of its own, and each line of a stream has its own response
		}
		if listed := got.status == 200 && strings.Contains("/v1/runs /v1/threads /v1/interrupts /v1/stats /v1/changes /v1/access /v1/leases /v1/schedules /v1/streams", r.path); got.status != 403 && got.status != 400 && !listed {
			t.Errorf("%s for a stranger: %s", name, got)
		}
	}
	if r := h.do("GET", "/readyz", ""); strings.Contains(string(r.body), "detail") {
		t.Errorf("readyz tells strangers %s", r)
	}
}

// Errors name the mistake that people made with a credential. Only the last two must not help anybody.
func TestMistakesWithCredentials(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	read := []event.Grant{{May: []event.Verb{event.MayRead}, Thread: "acme:42"}}
	ticket := func(key accesskey.Key, grants []event.Grant, at time.Time, life time.Duration) string {
		text, _, err := access.NewTicket(key, grants, "", at, life)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	now := time.Now()
	for _, c := range []struct{ path, authorization, want string }{
		{"/v1/runs?ticket=" + root.Text(), "", "not accepted in a URL"},
		{"/v1/runs?ticket=", "", "wrong form"},
		{"/v1/runs", root.Text(), "wrong form"},
		{"/v1/runs", "Basic " + root.Text(), "wrong form"},
		{"/v1/runs", "Bearer " + ticket(root, read, now.Add(time.Hour), time.Minute), "compare the clock"},
		{"/v1/runs", "Bearer " + ticket(root, read, now.Add(-time.Hour), time.Minute), "has expired"},
		{"/v1/runs", "Bearer " + ticket(root, nil, now, time.Minute), "grants must have 1 to 16"},
		{"/v1/runs", "Bearer " + ticket(accesskey.New(), nil, now, time.Minute), "the credential is not valid"},
		{"/v1/runs", "Bearer " + accesskey.New().Text(), "the credential is not valid"},
	} {
		var headers []string
		if c.authorization != "" {
			headers = []string{"Authorization", c.authorization}
		}
		r := h.problem(401, "unauthenticated", "GET", c.path, "", headers...)
		if detail, _ := r.json(t, "detail").(string); !strings.Contains(detail, c.want) || strings.Contains(detail, root.Text()[21:]) {
			t.Errorf("%.30s %.10s: %q, want %q", c.path, c.authorization, detail, c.want)
		}
	}
	r := h.problem(403, "forbidden", "GET", "/v1/threads/acme:43", "", "Authorization", "Bearer "+ticket(root, read, now, time.Minute))
	if detail, _ := r.json(t, "detail").(string); !strings.Contains(detail, "read on thread acme:43") {
		t.Errorf("%q", detail)
	}
}

// Another way to write a path has the same rules.
func TestPathsToTheSameObject(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	operator := []string{"Authorization", "Bearer " + root.Text()}
	h.must(201, "POST", "/v1/runs", `{"runId":"globex:x"}`, operator...)
	h.must(201, "PUT", "/v1/stream/globex:s", "", operator...)
	as := []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read"],"prefix":"acme:"},{"may":["read"],"stream":"runs/globex:x"},{"may":["read"],"stream":"_runs"}]`)}
	for _, path := range []string{
		"/v1/runs/globex:x", "/v1/runs/globex%3Ax", "/v1/runs/%67lobex:x", "/v1/stream/runs/globex:x", "/v1/stream/runs%2fglobex:x", "/v1/stream/%72uns/globex%3Ax",
		"/streams/runs/globex:x", "/v1/stream/globex:s", "/streams/%67lobex:s", "/v1/stream/acme:/../globex:s", "/v1/stream/%2e%2e/globex:s",
	} {
		if r := h.get(path, as...); r.status != 403 && r.status != 404 {
			t.Errorf("%s: %s", path, r)
		}
	}
	h.must(200, "GET", "/v1/stream/%5Fruns", "", as...)
	if r := h.get("/v1/stream/%5Fruns", as...); strings.Contains(string(r.body), "globex") {
		t.Errorf("%s", r)
	}
}

// Without access control, credentials do not matter, and programs that use tickets work.
func TestOpenNodeIgnoresCredentials(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, header := range []string{"Bearer x", "Basic eDp5", "Bearer " + accesskey.New().Text(), ""} {
		h.must(201, "POST", "/v1/runs", `{}`, "Authorization", header)
		h.must(200, "GET", "/v1/runs?ticket=x", "", "Authorization", header)
	}
	r := h.must(201, "POST", "/v1/tickets", `{"grants":[{"may":["read"],"thread":"acme:42"}]}`, "Authorization", "Bearer x")
	h.must(200, "GET", "/v1/runs?ticket="+r.json(t, "ticket").(string), "")
	if r := h.must(200, "GET", "/v1/access", ""); string(r.body) != fmt.Sprintf(`{"open":true,"level":%d}`, event.LevelCurrent) {
		t.Error(r)
	}
	for _, method := range []string{"GET", "POST"} {
		h.problem(404, "not_found", method, "/v1/keys", "{}")
	}
}

// During a transition, a page of another site cannot read what the node serves without a credential.
func TestTransitionKeepsPagesOut(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, func(cfg *gateway.Config) {
		cfg.Access = access.New(access.Config{Roots: oneRoot{root}, Transition: true})
	})
	h.must(201, "PUT", "/v1/stream/s", "")
	secure := gateway.NewSecureServer(h.gw, nil).Handler
	const site, local = "https://other.example", "http://localhost:5173"
	for _, c := range []struct{ path, origin, authorization, allowed string }{
		{"/v1/runs", site, "", ""},
		{"/v1/runs", site, "Bearer x", ""},
		{"/v1/runs", site, "Bearer " + root.Text(), "*"},
		{"/v1/runs", local, "", "*"},
		{"/v1/stream/s", site, "", "*"},
	} {
		r, w := httptest.NewRequestWithContext(t.Context(), "GET", c.path, nil), httptest.NewRecorder()
		r.Header.Set("Origin", c.origin)
		if c.authorization != "" {
			r.Header.Set("Authorization", c.authorization)
		}
		secure.ServeHTTP(w, r)
		if got := w.Header().Get("Access-Control-Allow-Origin"); w.Code != 200 || got != c.allowed {
			t.Errorf("%s for %s with %.8q: %d, allowed origin %q", c.path, c.origin, c.authorization, w.Code, got)
		}
	}
}

// During a transition, programs without a credential work as before, but nobody can create keys.
func TestTransition(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, func(cfg *gateway.Config) {
		cfg.Access = access.New(access.Config{Roots: oneRoot{root}, Transition: true})
	})
	if r := h.must(200, "GET", "/metrics", "", "Authorization", "Bearer "+root.Text()); !strings.Contains(string(r.body), `runlog_open_requests_total{route="POST /v1/runs"} 0`) {
		t.Error("the counter does not exist before the first open request")
	}
	for _, header := range []string{"", "Bearer somebody-elses-token", "Basic eDp5"} {
		h.must(201, "POST", "/v1/runs", `{}`, "Authorization", header)
	}
	h.must(200, "GET", "/v1/runs?ticket="+access.OpenTicket, "")
	h.problem(401, "unauthenticated", "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`)
	h.problem(401, "unauthenticated", "GET", "/v1/runs", "", "Authorization", "Bearer "+accesskey.New().Text())
	h.problem(403, "forbidden", "GET", "/v1/runs", "", "Authorization", "Bearer "+ticketOf(t, root, `[{"may":["read"],"run":"r"}]`))
	r := h.must(200, "GET", "/metrics", "", "Authorization", "Bearer "+root.Text())
	if !strings.Contains(string(r.body), `runlog_open_requests_total{route="POST /v1/runs"} 3`) {
		t.Error("open requests are not counted")
	}
}

// The counter also sees clients that have a key but no TLS, health checks, and readers that stay connected.
func TestTransitionCountsEveryClient(t *testing.T) {
	root := accesskey.New()
	inTransition := func(cfg *gateway.Config) {
		cfg.Access = access.New(access.Config{Roots: oneRoot{root}, Transition: true, NeedsTLS: true})
	}
	inBubble(t, inTransition, func(t *testing.T, h *harness) {
		h.must(201, "POST", "/v1/runs", `{"runId":"r"}`, "Authorization", "Bearer "+root.Text())
		h.must(200, "GET", "/healthz", "")
		reader := h.sse("/v1/runs/r/events")
		time.Sleep(25 * time.Second)
		reader.close()
		time.Sleep(time.Minute)
		metrics := string(h.get("/metrics").body)
		for route, count := range map[string]string{"POST /v1/runs": "1", "GET /healthz": "1", "GET /v1/runs/:runId/events": "3"} {
			if !strings.Contains(metrics, `runlog_open_requests_total{route="`+route+`"} `+count+"\n") {
				t.Errorf("the count of %s is not %s", route, count)
			}
		}
	})
}

func TestATicketDoesNotLearnTheLeader(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	var h *harness
	h = start(t, secured(root), func(cfg *gateway.Config) {
		cfg.Addresses = func() (own, leader string) { return h.srv.Listener.Addr().String(), "leader:4437" }
	})
	for credential, want := range map[string]string{root.Text(): "leader:4437", ticketOf(t, root, `[{"may":["create"],"thread":"t"}]`): ""} {
		r := h.must(201, "POST", "/v1/runs", `{"threadId":"t","onBusy":"interrupt"}`, "Authorization", "Bearer "+credential)
		if got := r.header.Get("Runlog-Leader"); got != want {
			t.Errorf("the leader is %q, want %q", got, want)
		}
	}
}
