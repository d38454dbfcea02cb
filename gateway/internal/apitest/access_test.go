//go:build e2e

package apitest_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog"
)

// rootKey is the operator's key, as a node reads it from its files.
type rootKey struct{ accesskey.Key }

func (r rootKey) RootKey(id string) (ed25519.PublicKey, bool) {
	public := r.Public()
	return public[:], id == string(r.ID)
}

// secure is a cluster of three nodes with access control, in virtual time.
type secure struct {
	*testing.T
	cluster *testcluster.Cluster
	http    *http.Client
	root    accesskey.Key
	log     *bytes.Buffer
	node    int // gets the requests
}

// secured runs a test with a cluster.
func secured(t *testing.T, f func(*secure)) {
	t.Helper()
	securedWith(t, nil, f)
}

// securedWith is like secured. adjust changes the configuration of each node.
func securedWith(t *testing.T, adjust func(*raftlog.Config), f func(*secure)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &secure{T: t, root: accesskey.New(), log: new(bytes.Buffer)}
		logger := slog.New(slog.NewTextHandler(s.log, nil))
		s.cluster = testcluster.Start(t, testcluster.Log(adjust), testcluster.API(func(cfg *gateway.Config) {
			cfg.Access, cfg.Logger = access.New(access.Config{Roots: rootKey{s.root}, Logger: logger}), logger
		}))
		s.http = &http.Client{Transport: s.cluster.Transport()}
		if a := s.do(s.root.Text(), "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`); a.status != 201 {
			t.Fatalf("the first key: %+v", a)
		}
		f(s)
	})
}

type secureResponse struct {
	status int
	header http.Header
	body   string
}

// request returns a request to the current node. The headers are pairs of name and value. A credential that begins with
// "?" goes into the URL.
func (s *secure) request(credential, method, path, body string, headers ...string) *http.Request {
	s.Helper()
	ticket, inURL := strings.CutPrefix(credential, "?")
	if inURL {
		sep := "?"
		if strings.Contains(path, "?") {
			sep = "&"
		}
		path += sep + "ticket=" + url.QueryEscape(ticket)
	}
	r, err := http.NewRequestWithContext(s.Context(), method, s.cluster.URLs()[s.node]+path, strings.NewReader(body))
	if err != nil {
		s.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	if credential != "" && !inURL {
		r.Header.Add("Authorization", "Bearer "+credential)
	}
	return r
}

func (s *secure) send(r *http.Request) secureResponse {
	s.Helper()
	resp, err := s.http.Do(r)
	if err != nil {
		s.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.Fatal(err)
	}
	return secureResponse{resp.StatusCode, resp.Header, string(b)}
}

func (s *secure) do(credential, method, path, body string, headers ...string) secureResponse {
	s.Helper()
	return s.send(s.request(credential, method, path, body, headers...))
}

// must sends a request with the root key.
func (s *secure) must(method, path, body string, headers ...string) secureResponse {
	s.Helper()
	a := s.do(s.root.Text(), method, path, body, headers...)
	if a.status > 299 {
		s.Fatalf("%s %s: %d %s", method, path, a.status, a.body)
	}
	return a
}

func (s *secure) key(grants string) (id, key string) {
	s.Helper()
	var k struct{ ID, Key string }
	if err := json.Unmarshal([]byte(s.must("POST", "/v1/keys", `{"grants":`+grants+`}`).body), &k); err != nil {
		s.Fatal(err)
	}
	return k.ID, k.Key
}

// ticket signs a ticket as a program does, without a request.
func (s *secure) ticket(key, grants string, life time.Duration) string {
	s.Helper()
	k, err := accesskey.Parse(key)
	if err != nil {
		s.Fatal(err)
	}
	list, err := event.ParseGrants([]byte(grants))
	if err != nil {
		s.Fatal(err)
	}
	ticket, _, err := access.NewTicket(k, list, "somebody", time.Now(), life)
	if err != nil {
		s.Fatal(err)
	}
	return ticket
}

const tenantGrants = `[{"may":["read","write","create","delete"],"prefix":"acme:"}]`

// row is one line of the table of checks. The wanted statuses are those of the browser B, the sandbox H and the tenant's
// key K; "2" stands for any 2xx. Several statuses of one caller belong to several paths.
type row struct {
	method, paths, body string
	want                [3]string
	headers             []string
}

// TestChecks goes through the table of checks at a leader and at a follower.
func TestChecks(t *testing.T) {
	tier.Long(t)
	secured(t, func(s *secure) {
		leader, follower := s.cluster.Leader(), s.cluster.Follower()
		for i, node := range []int{leader, follower} {
			s.node = node
			checks(s, fmt.Sprint("acme:", i, "-"), fmt.Sprint("globex:", i, "-"))
		}
	})
}

// checks goes through the table at one node. All ids begin with one of the prefixes.
func checks(s *secure, acme, globex string) {
	run := func(id, thread, holder string) {
		s.Helper()
		s.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,"holder":%q,"leaseMs":600000}`, id, thread, holder))
	}
	job, other, foreign := acme+"job-1", acme+"other", globex+"x"
	run(job, acme+"42", "host"+acme)
	run(other, acme+"43", "host"+acme)
	run(foreign, globex+"t", "host"+acme)
	interrupted := acme + "asked"
	s.must("POST", "/v1/runs/"+interrupted+"/events", fmt.Sprintf(`[{"type":"RUN_STARTED","threadId":%q},{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"r"}]}}]`, acme+"42"))
	s.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,"started":false}`, acme+"answer", acme+"42"))

	_, k := s.key(tenantGrants)
	b := s.ticket(s.root.Text(), fmt.Sprintf(`[{"may":["read"],"thread":%q}]`, acme+"42"), time.Hour)
	h := s.ticket(s.root.Text(), fmt.Sprintf(`[{"may":["read","write"],"run":%q,"epoch":1}]`, job), time.Hour)
	decider := s.ticket(s.root.Text(), fmt.Sprintf(`[{"may":["read","write"],"run":%q}]`, acme+"answer"), time.Hour)
	inURL := [3]string{"?" + b, "?" + h, "?" + s.ticket(k, tenantGrants, time.Hour)}
	callers := [3]string{b, h, k}

	ask := func(r row, as [3]string) {
		s.Helper()
		for i, want := range r.want {
			wants := strings.Fields(want)
			for n, path := range strings.Fields(r.paths) {
				got := s.do(as[i], r.method, path, r.body, r.headers...)
				if w := wants[min(n, len(wants)-1)]; !slices.Contains(strings.Split(w, "|"), fmt.Sprint(got.status)) && w != fmt.Sprint(got.status/100) {
					s.Errorf("%s %s as %s: %d %s, want %s", r.method, path, [3]string{"B", "H", "K"}[i], got.status, got.body, w)
				}
				if got.status == 200 && i == 2 && (strings.Contains(got.body, globex) || strings.Contains(got.body, "globex:")) {
					s.Errorf("%s %s shows another tenant: %s", r.method, path, got.body)
				}
			}
		}
	}
	sse, esc := []string{"Accept", "text/event-stream"}, url.PathEscape
	runs := "/v1/runs/"
	reads := []row{
		{"GET", "/metrics /v1/cluster /v1/backup", "", [3]string{"403", "403", "403"}, nil},
		{"GET", "/v1/threads/" + acme + "42", "", [3]string{"200", "403", "200"}, nil},
		{"GET", "/v1/threads/" + acme + "43 /v1/threads/" + acme + "nowhere", "", [3]string{"403", "403", "200"}, nil},
		{"GET", runs + job + " /v1/stream/runs%2F" + esc(job) + " /streams/runs/" + job, "", [3]string{"200", "200", "200"}, nil},
		{"GET", runs + job + "/transcript " + runs + job + "/transcript?scope=thread " + runs + job + "/state?scope=thread", "", [3]string{"200", "200 403 403", "200"}, nil},
		{"GET", runs + job + "/events?live=false&join=snapshot " + runs + job + "/events?live=false&join=snapshot&scope=run", "", [3]string{"200", "403 200", "200"}, sse},
		{"GET", runs + other + " " + runs + acme + "none " + runs + foreign, "", [3]string{"404", "403", "200 404 403"}, nil},
		{"GET", "/v1/runs /v1/changes /v1/stream/_runs /streams/_runs", "", [3]string{"403", "403", "200"}, nil},
	}
	for _, r := range reads {
		ask(r, callers)
	}
	ask(row{"GET", "/v1/threads/" + acme + "42/events?live=false", "", [3]string{"200", "403", "200"}, sse}, inURL)
	ask(row{"GET", "/healthz", "", [3]string{"2", "2", "2"}, nil}, callers)
	ask(row{"OPTIONS", "/v1/runs", "", [3]string{"2", "2", "2"}, nil}, [3]string{"", "x", k})

	same := map[string]bool{}
	for _, id := range []string{other, acme + "none", foreign} {
		same[s.do(b, "GET", runs+id, "").body] = true
	}
	if len(same) != 1 {
		s.Errorf("B can tell runs apart: %v", same)
	}

	custom := func(n int) string { return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, n) }
	epoch := []string{"Run-Epoch", "1"}
	writes := []row{
		{"PUT", "/v1/cluster/retention", `{"maxAgeMs":null,"maxRuns":null}`, [3]string{"403", "403", "403"}, nil},
		{"PUT", "/v1/cluster/archive", `{"enabled":false}`, [3]string{"403", "403", "403"}, nil},
		{"GET", "/v1/cluster/archive", "", [3]string{"403", "403", "403"}, nil},
		{"GET", "/v1/cluster/erasure", "", [3]string{"403", "403", "403"}, nil},
		{"POST", "/v1/cluster/erasure", "", [3]string{"403", "403", "403"}, nil},
		{"POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, [3]string{"403", "403", "403"}, nil},
		{"POST", runs + job + "/events", custom(1), [3]string{"403", "200", "200"}, epoch},
		{"POST", "/v1/stream/runs/" + job, "[" + custom(2) + "]", [3]string{"403", "2", "2"}, append([]string{"Content-Type", "application/json"}, epoch...)},
		{"PUT", runs + job + "/lease", "{}", [3]string{"403", "200", "200"}, epoch},
		{"POST", runs + job + "/lease", `{"holder":"thief"}`, [3]string{"403", "403", "2|409"}, nil},
		{"POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,"holder":"thief"}`, job, acme+"42"), [3]string{"403", "403", "2|409"}, nil},
		{"PUT", "/v1/stream/runs/" + job, "", [3]string{"403", "403", "2|403"}, []string{"Run-Holder", "thief", "Content-Type", "application/json"}},
		{"POST", "/v1/runs", fmt.Sprintf(`{"threadId":%q}`, globex+"t"), [3]string{"403", "403", "403"}, nil},
		{"PUT", "/v1/stream/" + acme + "fork", "", [3]string{"403", "403", "403"}, []string{"Stream-Forked-From", "/v1/stream/runs/" + foreign}},
		{"PUT", "/v1/stream/__ds/subscriptions/" + acme + "s", `{"type":"pull-wake","pattern":"**","wake_stream":"` + acme + `w"}`, [3]string{"403", "403", "403"}, nil},
		{"PUT", "/v1/stream/__ds/subscriptions/" + acme + "s", `{"type":"pull-wake","pattern":"` + acme + `/*","wake_stream":"globex:s"}`, [3]string{"403", "403", "403"}, nil},
		{"POST", "/v1/tickets", `{"grants":[{"may":["read"],"prefix":""}]}`, [3]string{"403", "403", "201"}, nil},
	}
	for _, r := range writes {
		ask(r, callers)
	}
	ask(row{"POST", runs + acme + "answer/events", `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i","status":"resolved"}]}}`, [3]string{"403", "403", "200"}, nil}, [3]string{b, decider, k})
	more := s.ticket(k, `[{"may":["read"],"prefix":""}]`, time.Hour)
	if a := s.do(more, "GET", runs+foreign, ""); a.status != 403 {
		s.Errorf("a ticket for more than its key may do: %d", a.status)
	}

	released := func(as string) (ids []string) {
		var got event.RunPage
		a := s.do(as, "DELETE", "/v1/leases", fmt.Sprintf(`{"holder":%q}`, "host"+acme))
		if err := json.Unmarshal([]byte(a.body), &got); err != nil || a.status != 200 {
			return []string{fmt.Sprint(a.status)}
		}
		for i := range got.Runs {
			ids = append(ids, string(got.Runs[i].RunID))
		}
		return ids
	}
	for i, want := range [][]string{{"403"}, {job}, {other}} {
		if got := released(callers[i]); !slices.Equal(got, want) {
			s.Errorf("released by %d: %v, want %v", i, got, want)
		}
	}
	s.must("POST", runs+job+"/lease", `{"holder":"next"}`)
	ask(row{"POST", runs + job + "/events", custom(3), [3]string{"403", "409", "409"}, epoch}, callers)
	rejected(s, reads, writes, k, b)
}

// rejected sends the rows of the table without a valid credential.
func rejected(s *secure, reads, writes []row, k, b string) {
	id, revoked := s.key(tenantGrants)
	of := s.ticket(revoked, tenantGrants, time.Hour)
	s.must("DELETE", "/v1/keys/"+id, "")
	expired := s.ticket(s.root.Text(), tenantGrants, time.Second)
	time.Sleep(3 * time.Second)
	stranger := accesskey.New()
	stranger.ID = s.root.ID
	unsigned := func(alg string) string {
		part := func(v string) string { return base64.RawURLEncoding.EncodeToString([]byte(v)) }
		return part(fmt.Sprintf(`{"alg":%q,"kid":%q}`, alg, s.root.ID)) + "." + strings.Split(b, ".")[1] + "." + part("x")
	}
	for name, bad := range map[string]string{
		"missing": "", "expired": expired, "revoked key": revoked, "revoked ticket": of, "short": k[:len(k)-1], "short ticket": b[:len(b)-1],
		"stranger": stranger.Text(), "another signature": s.ticket(stranger.Text(), tenantGrants, time.Hour),
		"alg none": unsigned("none"), "HS256": unsigned("HS256"), "key in the URL": "?" + k,
	} {
		for _, r := range append(reads[:2:2], writes[2], writes[9], writes[10], writes[12]) {
			path := strings.Fields(r.paths)[0]
			a := s.do(bad, r.method, path, r.body, r.headers...)
			if a.status != 401 || a.header.Get("WWW-Authenticate") != "Bearer" {
				s.Errorf("%s %s with credential %s: %d %s", r.method, path, name, a.status, a.body)
			}
			if name == "expired" && !strings.Contains(path, "__ds") && !strings.Contains(a.body, `"reason":"expired"`) {
				s.Errorf("%s: %s", path, a.body)
			}
		}
	}
}

// An open stream ends within a second after its credential has expired or was revoked, at every node.
func TestStreamsEndWithTheirCredential(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r","threadId":"acme:t"}`)
		id, key := s.key(tenantGrants)
		replacedID, replaced := s.key(tenantGrants)
		child := s.ticket(key, tenantGrants, time.Hour)
		brief := s.ticket(key, tenantGrants, 5*time.Second)
		var claims struct{ Exp int64 }
		payload, err := base64.RawURLEncoding.DecodeString(strings.Split(brief, ".")[1])
		if err == nil {
			err = json.Unmarshal(payload, &claims)
		}
		if err != nil {
			s.Fatal(err)
		}
		type ending struct {
			path string
			at   time.Duration
		}
		ended := make(chan ending, 20)
		begin, open := time.Now(), 0
		for s.node = range 3 {
			for _, path := range []string{"/v1/runs/acme:r/events", "/v1/threads/acme:t/events", "/v1/changes", "/v1/stream/runs/acme:r?live=sse&offset=-1"} {
				credential := child
				switch path {
				case "/v1/changes":
					credential = brief
				case "/v1/threads/acme:t/events":
					credential = replaced
				}
				resp, err := s.http.Do(s.request(credential, "GET", path, "", "Accept", "text/event-stream"))
				if err != nil || resp.StatusCode != 200 {
					s.Fatal(path, err, resp)
				}
				open++
				go func() {
					_, _ = io.Copy(io.Discard, resp.Body)
					resp.Body.Close()
					ended <- ending{path, time.Since(begin)}
				}()
			}
		}
		time.Sleep(10*time.Second - time.Since(begin))
		s.must("DELETE", "/v1/keys/"+id, "")
		s.must("POST", "/v1/keys/"+replacedID+"/rotate", `{"graceMs":0}`)
		for range open {
			e := <-ended
			from := 10 * time.Second
			if e.path == "/v1/changes" {
				from = time.Unix(claims.Exp, 0).Sub(begin)
			}
			if e.at < from || e.at > from+time.Second {
				s.Errorf("%s ended after %v", e.path, e.at)
			}
		}
		for s.node = range 3 {
			for _, credential := range []string{key, child, brief, replaced} {
				if a := s.do(credential, "GET", "/v1/runs/acme:r", ""); a.status != 401 {
					s.Errorf("after the revocation: %d", a.status)
				}
			}
		}
	})
}

// A stream of appends ends with its credential, also while the client sends nothing.
func TestAppendsEndWithTheirCredential(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r"}`)
		id, key := s.key(tenantGrants)
		body, lines := io.Pipe()
		defer lines.Close()
		req := s.request(key, "POST", "/v1/append", "")
		req.Body, req.ContentLength = body, -1
		resp, err := s.http.Do(req)
		if err != nil || resp.StatusCode != 200 {
			s.Fatal(err, resp)
		}
		defer resp.Body.Close()
		responses := bufio.NewReader(resp.Body)
		if _, err := io.WriteString(lines, `{"id":1,"runId":"acme:r","events":[{"type":"CUSTOM","name":"n","value":1}]}`+"\n"); err != nil {
			s.Fatal(err)
		}
		if line, err := responses.ReadString('\n'); err != nil || !strings.HasPrefix(line, `{"id":1,"firstOffset":1,`) {
			s.Fatalf("%s, %v", line, err)
		}
		s.must("DELETE", "/v1/keys/"+id, "")
		revoked := time.Now()
		rest, _ := io.ReadAll(responses)
		if last := string(bytes.TrimSpace(rest)); !strings.HasPrefix(last, `{"problem":{`) || !strings.Contains(last, `"code":"unauthenticated"`) {
			s.Errorf("the stream ended with %q", last)
		}
		if took := time.Since(revoked); took > time.Second {
			s.Errorf("the stream ended after %v", took)
		}
	})
}

// Nobody learns from ?head= whether a run of somebody else was deleted.
func TestHeadOfAnotherThread(t *testing.T) {
	secured(t, func(s *secure) {
		for _, thread := range []string{"acme:42", "globex:t"} {
			s.must("POST", "/v1/runs/"+thread+"-run/events", fmt.Sprintf(`[{"type":"RUN_STARTED","threadId":%q},{"type":"RUN_FINISHED"}]`, thread))
		}
		s.must("DELETE", "/v1/runs/globex:t-run", "")
		browser := s.ticket(s.root.Text(), `[{"may":["read"],"thread":"acme:42"}]`, time.Hour)
		deleted, none := s.do(browser, "GET", "/v1/threads/acme:42?head=globex:t-run", ""), s.do(browser, "GET", "/v1/threads/acme:42?head=globex:none", "")
		if deleted.status != 404 || deleted.body != none.body {
			s.Errorf("deleted: %d %s, never created: %d %s", deleted.status, deleted.body, none.status, none.body)
		}
		if a := s.do(s.root.Text(), "GET", "/v1/threads/acme:42?head=globex:t-run", ""); a.status != 410 {
			s.Errorf("the operator gets %d %s", a.status, a.body)
		}
	})
}

// Whatever a caller asks, no response has anything of what the caller may not read.
func TestResponsesShowOnlyWhatTheCallerMayRead(t *testing.T) {
	secured(t, func(s *secure) {
		for _, tenant := range []string{"acme", "globex"} {
			s.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":"%[1]s:x","threadId":"%[1]s:hidden-thread","holder":"hidden-holder","leaseMs":600000,"metadata":{"a":"hidden-data"}}`, tenant))
			s.must("POST", "/v1/runs/"+tenant+":x/events", `{"type":"CUSTOM","name":"n","value":"hidden-text"}`, "Run-Epoch", "1")
			s.must("POST", "/v1/locks/"+tenant+":l", `{"holder":"hidden-holder"}`)
			s.must("PUT", "/v1/stream/"+tenant+":s", "hidden-text", "Content-Type", "text/plain")
			s.must("PUT", "/v1/stream/__ds/subscriptions/"+tenant+":sub", `{"type":"pull-wake","pattern":"`+tenant+`:hidden/*","wake_stream":"`+tenant+`:w"}`)
		}
		_, stranger := s.key(`[{"may":["read","write","create","delete"],"prefix":"initech:"},{"may":["keys"]}]`)
		page := s.ticket(s.root.Text(), `[{"may":["read","write","create","delete"],"thread":"acme:42"}]`, time.Hour)
		json, sse := []string{"Content-Type", "application/json"}, []string{"Accept", "text/event-stream"}
		for _, r := range []row{
			{"GET", "/v1/runs /v1/runs?holder=hidden-holder /v1/runs?threadId=globex:hidden-thread /v1/threads /v1/changes /v1/stream/_runs /v1/keys /v1/access /readyz /metrics /v1/cluster", "", [3]string{}, nil},
			{"GET", "/v1/runs/ID:x /v1/runs/ID:x/transcript /v1/runs/ID:x/tools /v1/runs/ID:x/state /v1/runs/ID:x/outline /v1/runs/ID:x/usage /v1/runs/ID:x/kept-failures /v1/runs/ID:x/retry /v1/runs/ID:x/tool-errors /v1/runs/ID:x/private-list?name=chat /v1/runs/ID:x/markdown /v1/stream/runs/ID:x /v1/stream/ID:s /v1/stream/__ds/subscriptions/ID:sub", "", [3]string{}, nil},
			{"GET", "/v1/runs/ID:x/events?live=false /v1/threads/ID:hidden-thread/events?live=false", "", [3]string{}, sse},
			{"POST", "/v1/runs", `{"runId":"ID:x"}`, [3]string{}, nil}, {"POST", "/v1/runs", `{"runId":"ID:x","holder":"thief"}`, [3]string{}, nil}, {"POST", "/v1/runs", `{"threadId":"acme:42","parentRunId":"ID:x"}`, [3]string{}, nil},
			{"POST", "/v1/runs", `{"threadId":"initech:t","parentRunId":"ID:x"}`, [3]string{}, nil}, {"POST", "/v1/runs/ID:x/events", `{"type":"RUN_STARTED"}`, [3]string{}, nil},
			{"POST", "/v1/runs/ID:x/replay", `[{"type":"RUN_STARTED"}]`, [3]string{}, nil}, {"POST", "/v1/runs/ID:x/lease /v1/locks/ID:l", `{"holder":"thief"}`, [3]string{}, nil},
			{"PATCH", "/v1/runs/ID:x", `{"metadata":{"b":1}}`, [3]string{}, nil}, {"DELETE", "/v1/leases", `{"holder":"hidden-holder"}`, [3]string{}, nil}, {"PUT", "/v1/leases", `{"holder":"hidden-holder","runs":[{"runId":"ID:x","epoch":1}]}`, [3]string{}, nil},
			{"POST", "/v1/append", `{"id":1,"runId":"ID:x","events":[{"type":"RUN_STARTED"}]}` + "\n", [3]string{}, nil},
			{"POST", "/v1/stream/runs/ID:x", `[{"type":"CUSTOM","name":"n","value":1}]`, [3]string{}, json}, {"PUT", "/v1/stream/ID:s", "", [3]string{}, json},
			{"PUT", "/v1/stream/initech:fork", "", [3]string{}, []string{"Stream-Forked-From", "/v1/stream/ID:s"}},
			{"PUT", "/v1/stream/__ds/subscriptions/ID:sub", `{"type":"pull-wake","pattern":"initech:a/*","wake_stream":"initech:w"}`, [3]string{}, nil},
		} {
			for _, id := range []string{"acme", "globex"} {
				for path := range strings.FieldsSeq(strings.ReplaceAll(r.paths, "ID", id)) {
					for who, credential := range map[string]string{"a stranger": stranger, "a page of another thread": page} {
						a := s.do(credential, r.method, path, strings.ReplaceAll(r.body, "ID", id), r.headers...)
						shown := strings.NewReplacer("globex:hidden-thread", "", "acme:hidden-thread", "").Replace(a.body) // the request has this id
						if !strings.Contains(path, "hidden-thread") {
							shown = a.body
						}
						if strings.Contains(shown+fmt.Sprint(a.header), "hidden") {
							s.Errorf("%s: %s %s: %d %v %s", who, r.method, path, a.status, a.header, a.body)
						}
					}
				}
			}
		}
	})
}

// A generated id cannot be the same as one of another tenant, also if both send the same Idempotency-Key. The keys of a tenant
// share their Idempotency-Keys.
func TestGeneratedIDsOfTenants(t *testing.T) {
	secured(t, func(s *secure) {
		type created struct{ RunID event.RunID }
		create := func(credential, body string) (secureResponse, created) {
			s.Helper()
			a := s.do(credential, "POST", "/v1/runs", body, "Idempotency-Key", "same")
			var run created
			if err := json.Unmarshal([]byte(a.body), &run); err != nil {
				s.Fatal(err)
			}
			return a, run
		}
		grants := func(prefix string) string { return `[{"may":["read","create"],"prefix":"` + prefix + `"}]` }
		_, acme := s.key(grants("acme:"))
		_, second := s.key(grants("acme:"))
		_, part := s.key(grants("acme:part/"))
		_, globex := s.key(grants("globex:"))
		seen := map[event.RunID]string{}
		for _, c := range []struct{ credential, body, prefix string }{
			{acme, `{}`, "acme:"}, {globex, `{}`, "globex:"}, {part, `{}`, "acme:part/"}, {s.root.Text(), `{}`, ""}, {s.root.Text(), `{"threadId":"initech:t"}`, "initech:"},
		} {
			a, run := create(c.credential, c.body)
			ulid, ok := strings.CutPrefix(string(run.RunID), c.prefix)
			if a.status != 201 || !ok || len(ulid) != 26 || seen[run.RunID] != "" || seen[event.RunID(ulid)] != "" {
				s.Errorf("%s: %d %s", c.prefix, a.status, run.RunID)
			}
			seen[run.RunID], seen[event.RunID(ulid)] = c.prefix+" ", c.prefix+" "
		}
		_, first := create(acme, `{}`)
		if a, run := create(second, `{}`); a.status != 201 || run.RunID != first.RunID {
			s.Errorf("another key of the tenant: %d %s, want %s", a.status, run.RunID, first.RunID)
		}
		host := s.ticket(s.root.Text(), `[{"may":["create","write"],"thread":"acme:42"}]`, time.Hour)
		if a, _ := create(host, `{"threadId":"acme:42"}`); a.status != 409 || strings.Contains(a.body, string(first.RunID)) {
			s.Errorf("another thread of the tenant: %d %s", a.status, a.body)
		}
	})
}

// A node reads no cookies and takes one credential, and no log has a secret.
func TestSecretsStaySecret(t *testing.T) {
	secured(t, func(s *secure) {
		_, k := s.key(tenantGrants)
		ticket := s.ticket(k, tenantGrants, time.Hour)
		if a := s.do("", "GET", "/v1/runs", "", "Cookie", "Authorization=Bearer "+k+"; ticket="+ticket); a.status != 401 {
			s.Errorf("a cookie: %d", a.status)
		}
		for _, a := range []secureResponse{
			s.do(k, "GET", "/v1/runs?ticket="+ticket, ""), s.do("?"+ticket, "GET", "/v1/runs?ticket="+ticket, ""), s.do(k, "GET", "/v1/runs", "", "Authorization", "Bearer "+ticket),
		} {
			if a.status != 400 || strings.Contains(a.body, ticket) || strings.Contains(a.body, k) {
				s.Errorf("two credentials: %d %s", a.status, a.body)
			}
		}
		if a := s.do("?"+k, "GET", "/v1/runs", ""); a.status != 401 || strings.Contains(a.body, k) {
			s.Errorf("a key in the URL: %d %s", a.status, a.body)
		}
		s.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		for _, a := range []secureResponse{s.do("?"+ticket, "GET", "/docs", ""), s.do(k, "PUT", "/v1/stream/acme:s?ticket="+ticket, "")} {
			if to := a.header.Get("Location"); to == "" || strings.Contains(to, ticket) {
				s.Errorf("%d leads to %q", a.status, to)
			}
		}
		s.do("?"+ticket, "GET", "/v1/cluster", "")
		s.do("?"+ticket, "POST", "/v1/runs", "{}")
		secret := strings.SplitN(k, "_", 3)[2]
		metrics := s.must("GET", "/metrics", "").body
		for name, text := range map[string]string{"log": s.log.String(), "metrics": metrics} {
			if strings.Contains(text, secret) || strings.Contains(text, ticket) || strings.Contains(text, s.root.Text()) {
				s.Errorf("the %s has a secret", name)
			}
		}
		if log := s.log.String(); !strings.Contains(log, "msg=access") || !strings.Contains(log, "status=403") || !strings.Contains(log, `route="POST /v1/keys"`) || !strings.Contains(log, "sub=somebody") {
			s.Errorf("the audit log lacks something: %s", log)
		}
	})
}

// The ticket, its key and the key's creator must all allow a request.
func TestEveryCredentialOfTheChainCounts(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r"}`)
		s.must("POST", "/v1/runs", `{"runId":"globex:r"}`)
		creatorID, creator := s.key(`[{"may":["read"],"prefix":"acme:"},{"may":["keys"]}]`)
		var child struct{ ID, Key string }
		a := s.do(creator, "POST", "/v1/keys", `{"grants":[{"may":["read","write"],"prefix":""},{"may":["keys"]}]}`)
		if err := json.Unmarshal([]byte(a.body), &child); err != nil {
			s.Fatal(a)
		}
		ticket := s.ticket(child.Key, `[{"may":["read","delete"],"prefix":""}]`, time.Hour)
		want := func(status int, credential, method, path, body string) {
			s.Helper()
			if a := s.do(credential, method, path, body); a.status != status {
				s.Errorf("%s %s: %d %s, want %d", method, path, a.status, a.body, status)
			}
		}
		for _, credential := range []string{child.Key, ticket} {
			want(200, credential, "GET", "/v1/runs/acme:r", "")
			want(403, credential, "GET", "/v1/runs/globex:r", "")
			want(403, credential, "PATCH", "/v1/runs/acme:r", `{"metadata":{}}`)
			want(403, credential, "DELETE", "/v1/runs/acme:r", "")
			want(403, credential, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`)
		}
		want(404, creator, "DELETE", "/v1/keys/"+creatorID, "") // it was created by the root key
		want(200, creator, "POST", "/v1/keys/"+child.ID+"/rotate", `{}`)
		want(200, child.Key, "GET", "/v1/runs/acme:r", "") // for a day
		want(200, creator, "POST", "/v1/keys/"+child.ID+"/rotate", `{"graceMs":0}`)
		want(401, child.Key, "GET", "/v1/runs/acme:r", "")
		want(401, ticket, "GET", "/v1/runs/acme:r", "")
	})
}

// A ticket creates nothing that lasts longer than the ticket.
func TestTicketsCreateNothingThatLasts(t *testing.T) {
	secured(t, func(s *secure) {
		_, key := s.key(tenantGrants)
		ticket := s.ticket(key, tenantGrants, time.Hour)
		const subscription, streams = "/v1/stream/__ds/subscriptions/acme:s", "/v1/stream/__ds/subscriptions/acme:s/streams"
		for _, r := range []struct{ method, path, body string }{
			{"PUT", subscription, `{"type":"pull-wake","pattern":"acme:a/*","wake_stream":"acme:w"}`}, {"POST", streams, `{"streams":["acme:b"]}`},
		} {
			if a := s.do(ticket, r.method, r.path, r.body); a.status != 403 || !strings.Contains(a.body, "needs a key") {
				s.Errorf("%s with a ticket: %d %s", r.method, a.status, a.body)
			}
			if a := s.do(key, r.method, r.path, r.body); a.status > 299 {
				s.Errorf("%s with a key: %d %s", r.method, a.status, a.body)
			}
		}
		if a := s.do(ticket, "DELETE", streams+"/acme:b", ""); a.status != 204 {
			s.Errorf("DELETE with a ticket: %d %s", a.status, a.body)
		}
	})
}

// Ids that the cluster generates belong to a tenant, and a run belongs to the tenant of its thread.
func TestGeneratedIDsBelongToTheTenant(t *testing.T) {
	secured(t, func(s *secure) {
		_, k := s.key(tenantGrants)
		page := s.ticket(k, `[{"may":["create"],"thread":"acme:42"}]`, time.Hour)
		create := func(credential, body string, headers ...string) string {
			s.Helper()
			a := s.do(credential, "POST", "/v1/runs", body, headers...)
			var run event.Run
			if err := json.Unmarshal([]byte(a.body), &run); err != nil || a.status > 299 {
				return fmt.Sprint(a.status)
			}
			return string(run.RunID)
		}
		same := []string{"Idempotency-Key", "k"}
		for _, id := range []string{create(k, `{}`), create(k, `{"threadId":"acme:42"}`), create(page, `{"threadId":"acme:42"}`), create(s.root.Text(), `{"threadId":"acme:42"}`), create(k, `{}`, same...)} {
			if !strings.HasPrefix(id, "acme:") || len(id) != len("acme:")+26 {
				s.Errorf("generated %s", id)
			}
		}
		if a, b := create(k, `{}`, same...), create(k, `{}`, same...); a != b {
			s.Errorf("the same request created %s and %s", a, b)
		}
		if a, b := create(k, `{}`, same...), create(s.root.Text(), `{"threadId":"globex:1"}`, same...); a[5:] == b[7:] {
			s.Errorf("%s and %s depend only on the Idempotency-Key", a, b)
		}
		for body, status := range map[string]string{`{"runId":"acme:x","threadId":"globex:1"}`: "400", `{"runId":"x","threadId":"acme:1"}`: "400"} {
			if got := create(s.root.Text(), body); got != status {
				s.Errorf("%s: %s", body, got)
			}
		}
		if got := create(page, `{"runId":"acme:mine","threadId":"acme:42"}`); got != "403" {
			s.Errorf("a page named a run: %s", got)
		}
	})
}

// A ticket can have 32 open streams on a node.
func TestStreamsOfATicket(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r"}`)
		ticket := s.ticket(s.root.Text(), tenantGrants, time.Hour)
		ctx, stop := context.WithCancel(s.Context())
		defer stop()
		for i := range 33 {
			resp, err := s.http.Do(s.request(ticket, "GET", "/v1/runs/acme:r/events", "", "Accept", "text/event-stream").WithContext(ctx))
			if err != nil {
				s.Fatal(err)
			}
			defer resp.Body.Close()
			if want := map[bool]int{true: 200, false: 429}[i < 32]; resp.StatusCode != want {
				s.Errorf("stream %d: %d", i, resp.StatusCode)
			}
		}
	})
}

// gate delays what one node applies while held has an element. A mutex would stop the virtual time.
type gate struct {
	raftlog.State
	held chan struct{}
}

// ApplyBatch implements raft.BatchingFSM.
func (g gate) ApplyBatch(logs []*raft.Log) []any {
	g.held <- struct{}{}
	defer func() { <-g.held }()
	return g.State.ApplyBatch(logs)
}

// A node that applies slowly does not serve a revoked key. Other entries that it lacks do not matter.
func TestFollowerThatAppliesSlowly(t *testing.T) {
	gates := map[string]gate{}
	slow := func(cfg *raftlog.Config) {
		g := gate{cfg.State, make(chan struct{}, 1)}
		cfg.State, gates[cfg.NodeID] = g, g
	}
	securedWith(t, slow, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r"}`)
		id, revoked := s.key(tenantGrants)
		_, other := s.key(tenantGrants)
		leader, follower := s.cluster.Leader(), s.cluster.Follower()
		s.node = follower
		read := func(credential string) int { s.Helper(); return s.do(credential, "GET", "/v1/runs/acme:r", "").status }
		if a, b := read(revoked), read(other); a != 200 || b != 200 {
			s.Fatal(a, b)
		}
		resp, err := s.http.Do(s.request(revoked, "GET", "/v1/runs/acme:r/events", "", "Accept", "text/event-stream"))
		if err != nil || resp.StatusCode != 200 {
			s.Fatal(err, resp)
		}
		defer resp.Body.Close()

		held := gates[fmt.Sprintf("n%d", follower+1)].held
		held <- struct{}{}
		release := sync.OnceFunc(func() { <-held })
		defer release()
		s.node = leader
		s.must("POST", "/v1/runs", `{"runId":"acme:later"}`)
		s.node = follower
		time.Sleep(3 * time.Second)
		if a, b := read(revoked), read(other); a != 200 || b != 200 {
			s.Errorf("the follower lacks a run, and answers %d and %d", a, b)
		}

		s.node = leader
		s.must("DELETE", "/v1/keys/"+id, "")
		began := time.Now()
		_, _ = io.Copy(io.Discard, resp.Body)
		if took := time.Since(began); took > time.Second {
			s.Errorf("the stream ended after %v", took)
		}
		time.Sleep(time.Second - time.Since(began))
		s.node = follower
		if a := read(revoked); a != 503 {
			s.Errorf("the follower lacks the revocation, and answers %d", a)
		}
		if a := s.do(revoked, "POST", "/v1/runs/acme:r/events", `{"type":"CUSTOM","name":"n","value":1}`); a.status != 503 {
			s.Errorf("a write through the follower: %d %s", a.status, a.body)
		}
		if a := read(s.root.Text()); a != 200 {
			s.Errorf("the root key does not depend on the log: %d", a)
		}
		release()
		if a, b := read(revoked), read(other); a != 401 || b != 200 {
			s.Errorf("when the follower has the revocation: %d and %d", a, b)
		}
	})
}

// A write that waits for a leader is not sent after its key was revoked.
func TestWritesOfANodeThatWasCutOff(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"acme:r"}`)
		id, key := s.key(tenantGrants)
		leader, follower := s.cluster.Leader(), s.cluster.Follower()
		s.node = follower
		write := func() *http.Request {
			return s.request(key, "POST", "/v1/runs/acme:r/events", `{"type":"CUSTOM","name":"n","value":1}`)
		}
		if a := s.send(write()); a.status != 200 {
			s.Fatal(a)
		}
		s.cluster.Isolate(follower)
		responses := make(chan secureResponse, 2)
		early, late := write(), write()
		go func() { responses <- s.send(early) }() // the node still trusts its keys
		time.Sleep(2 * time.Second)
		go func() { responses <- s.send(late) }()
		time.Sleep(time.Second)
		s.node = leader
		s.must("DELETE", "/v1/keys/"+id, "")
		time.Sleep(2 * time.Second)
		s.cluster.Heal(follower)
		for range 2 {
			// The response is 503 if the node learns that the keys have changed long before the change arrives.
			if a := <-responses; a.status != 401 && a.status != 503 {
				s.Errorf("%d %s", a.status, a.body)
			}
		}
		var run event.Run
		if err := json.Unmarshal([]byte(s.must("GET", "/v1/runs/acme:r?consistency=linearizable", "").body), &run); err != nil || run.Tail != 2 {
			s.Errorf("tail %d, %v", run.Tail, err)
		}
	})
}
