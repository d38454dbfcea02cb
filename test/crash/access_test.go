//go:build e2e

package crash

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/internal/test/localnode"
)

// newSecureGroup creates a secure cluster of n nodes.
func newSecureGroup(t *testing.T, n int) (*group, *pki) {
	t.Helper()
	g := prepareGroup(t, t.TempDir(), n)
	p := newPKI(t, g.Dir, g.Nodes...)
	for _, n := range g.Nodes {
		n.HTTPS = p.https
		n.Serve(append(p.flags(n), "--bootstrap", g.Members())...)
	}
	for _, n := range g.Nodes {
		n.WaitReady()
	}
	var err error
	if g.Client, err = client.New(client.Config{Access: p.access, RetryFor: time.Minute}); err != nil {
		t.Fatal(err)
	}
	return g, p
}

// jwt signs a ticket as a program without runlog's client would do it.
func jwt(key accesskey.Key, alg, claims string) string {
	part := base64.RawURLEncoding.EncodeToString
	signed := part(fmt.Appendf(nil, `{"alg":%q,"kid":%q}`, alg, key.ID)) + "." + part([]byte(claims))
	var signature []byte
	switch alg {
	case "EdDSA":
		signature = ed25519.Sign(key.Private, []byte(signed))
	case "HS256": // with the public half as secret, a known attack on careless parsers
		public := key.Public()
		mac := hmac.New(sha256.New, public[:])
		mac.Write([]byte(signed))
		signature = mac.Sum(nil)
	}
	return signed + "." + part(signature)
}

// claims returns the claims of a ticket that is valid for an hour from begin on.
func claims(begin time.Time, grants string) string {
	return fmt.Sprintf(`{"iat":%d,"exp":%d,"grants":[%s]}`, begin.Unix(), begin.Add(time.Hour).Unix(), grants)
}

// visitor sends requests to one node.
type visitor struct {
	t     *testing.T
	node  string
	https *http.Client
}

// send returns the status and the beginning of the response. A request to a path with " SSE" reads only the status. If
// the path has ticket=%s, the credential is sent there.
func (v *visitor) send(credential, request, body string, headers ...string) (int, string) {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), 30*time.Second)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	path, stream := strings.CutSuffix(path, " SSE")
	if strings.Contains(path, "ticket=%s") {
		path, credential = strings.Replace(path, "%s", url.QueryEscape(credential), 1), ""
	}
	req, err := http.NewRequestWithContext(ctx, method, v.node+path, strings.NewReader(body))
	if err != nil {
		v.t.Fatal(err)
	}
	if credential != "" {
		req.Header.Set("Authorization", "Bearer "+credential)
	}
	if stream {
		req.Header.Set("Accept", "text/event-stream")
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := v.https.Do(req)
	if err != nil {
		v.t.Fatalf("%s: %v", request, err)
	}
	defer resp.Body.Close()
	if stream && resp.StatusCode == http.StatusOK {
		return resp.StatusCode, ""
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		v.t.Fatalf("%s: %v", request, err)
	}
	return resp.StatusCode, string(b)
}

// must is like send, but the request must succeed. It returns a field of the response.
func (v *visitor) must(credential, request, body, member string, headers ...string) string {
	v.t.Helper()
	status, response := v.send(credential, request, body, headers...)
	if status/100 != 2 {
		v.t.Fatalf("%s: %d %s", request, status, response)
	}
	var o map[string]any
	if member == "" {
		return ""
	}
	if err := json.Unmarshal([]byte(response), &o); err != nil {
		v.t.Fatal(err)
	}
	return fmt.Sprint(o[member])
}

// TestEachRouteChecksGrants sends a request for each route, with three kinds of credentials,
// to the leader and to a follower of a secure cluster.
func TestEachRouteChecksGrants(t *testing.T) {
	t.Parallel()
	g, p := newSecureGroup(t, 3)
	cluster, err := g.Client.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leader := slices.IndexFunc(g.Nodes, func(n *localnode.Node) bool { return n.ID == cluster.Leader })
	if leader < 0 {
		t.Fatalf("leader %q", cluster.Leader)
	}
	for name, n := range map[string]*localnode.Node{"leader": g.Nodes[leader], "follower": g.Nodes[(leader+1)%3]} {
		t.Run(name, func(t *testing.T) { checkTable(t, &visitor{t, n.URL(), p.https}, p.access.Key, name) })
	}
}

// row is a request with the expected statuses for three callers: a browser with a ticket for reading one thread, a host
// with a ticket for one run, and a backend with the key of a tenant.
type row struct {
	request, body string
	want          [3]string // "2xx or 409" has more than one
	headers       []string
}

func checkTable(t *testing.T, v *visitor, root, x string) {
	names := strings.NewReplacer("42", "42-"+x, "43", "43-"+x, "job-1", "job-"+x, "other", "other-"+x, "globex:x", "globex:x-"+x, "answer", "answer-"+x)
	run := func(id, thread, more string) {
		v.must(root, "POST /v1/runs", names.Replace(fmt.Sprintf(`{"runId":%q,"threadId":%q%s}`, id, thread, more)), "")
	}
	run("acme:job-1", "acme:42", `,"holder":"h"`)
	run("acme:other", "acme:43", "")
	run("globex:x", "globex:t", "")
	ticket := func(grant string) string {
		return v.must(root, "POST /v1/tickets", names.Replace(`{"grants":[`+grant+`]}`), "ticket")
	}
	k := v.must(root, "POST /v1/keys", `{"name":"k","grants":[{"may":["read","write","create","delete"],"prefix":"acme:"}]}`, "key")
	callers := [3]string{
		ticket(`{"may":["read"],"thread":"acme:42"}`),
		ticket(`{"may":["read","write"],"run":"acme:job-1","epoch":1}`),
		k,
	}
	inURL := callers
	inURL[2] = v.must(k, "POST /v1/tickets", `{"grants":[{"may":["read","write","create","delete"],"prefix":"acme:"}]}`, "ticket")

	check := func(r row) {
		t.Helper()
		request, body := names.Replace(r.request), names.Replace(r.body)
		for i, who := range []string{"the browser", "the host", "the backend"} {
			credential := callers[i]
			if strings.Contains(request, "ticket=") {
				credential = inURL[i]
			}
			status, response := v.send(credential, request, body, r.headers...)
			if !matches(r.want[i], status) {
				t.Errorf("%s: %s %s: %d %.300s, want %s", who, request, body, status, response, r.want[i])
			}
			if i == 2 && status == 200 && strings.Contains(response, "globex") {
				t.Errorf("K: %s shows another tenant: %s", request, response)
			}
		}
		if r.want[0] != "2xx" {
			if status, response := v.send("", strings.Replace(request, "?ticket=%s", "", 1), body, r.headers...); status != 401 {
				t.Errorf("nobody: %s: %d %.300s", request, status, response)
			}
		}
	}
	all := func(want string) [3]string { return [3]string{want, want, want} }
	for _, r := range []row{
		{"GET /healthz", "", all("2xx"), nil},
		{"OPTIONS /v1/runs", "", all("2xx"), []string{"Origin: https://app.example.com", "Access-Control-Request-Method: POST"}},
		{"GET /metrics", "", all("403"), nil},
		{"GET /v1/cluster", "", all("403"), nil},
		{"GET /v1/backup", "", all("403"), nil},
		{"PUT /v1/cluster/retention", `{}`, all("403"), nil},
		{"POST /v1/keys", `{"name":"x","grants":[{"may":["read"],"prefix":"acme:"}]}`, all("403"), nil},
		{"GET /v1/threads/acme:42", "", [3]string{"200", "403", "200"}, nil},
		{"GET /v1/threads/acme:42/events?ticket=%s SSE", "", [3]string{"200", "403", "200"}, nil},
		{"GET /v1/threads/acme:42/prompt?head=acme:nowhere", "", [3]string{"404", "403", "404"}, nil},
		{"GET /v1/threads/acme:43", "", [3]string{"403", "403", "200"}, nil},
		{"GET /v1/threads/acme:nowhere", "", [3]string{"403", "403", "200"}, nil},
		{"GET /v1/runs/acme:job-1", "", all("200"), nil},
		{"GET /v1/stream/runs%2Facme:job-1", "", all("200"), nil},
		{"GET /streams/runs/acme:job-1", "", all("200"), nil},
		{"GET /v1/runs/acme:job-1/events?join=snapshot SSE", "", [3]string{"200", "403", "200"}, nil},
		{"GET /v1/runs/acme:job-1/events?join=snapshot&scope=run SSE", "", all("200"), nil},
		{"GET /v1/runs/acme:other", "", [3]string{"404", "403", "200"}, nil},
		{"GET /v1/runs/acme:none", "", [3]string{"404", "403", "404"}, nil},
		{"GET /v1/runs/globex:x", "", [3]string{"404", "403", "403"}, nil},
		{"GET /v1/runs", "", [3]string{"403", "403", "200"}, nil},
		{"GET /v1/changes", "", [3]string{"403", "403", "200"}, nil},
		{"GET /v1/streams", "", [3]string{"403", "403", "200"}, nil},
		{"GET /v1/stream/_runs", "", [3]string{"403", "403", "200"}, nil},
		{"POST /v1/runs/acme:job-1/events", `{"type":"CUSTOM","name":"n","value":1}`, [3]string{"403", "200", "200"}, []string{"Run-Epoch: 1"}},
		{"POST /v1/runs/acme:job-1/lease", `{"holder":"other"}`, [3]string{"403", "403", "2xx or 409"}, nil},
		{"POST /v1/runs", `{"runId":"acme:job-1","threadId":"acme:42","holder":"other"}`, [3]string{"403", "403", "2xx or 409"}, nil},
		{"POST /v1/runs", `{"threadId":"globex:t"}`, all("403"), nil},
		{"PUT /v1/stream/acme:fork", "", all("403"), []string{"Stream-Forked-From: /v1/stream/runs/globex:x"}},
		{"PUT /v1/stream/__ds/subscriptions/acme:s", `{"type":"pull-wake","pattern":"**","wake_stream":"acme:w"}`, all("403"), nil},
		{"PUT /v1/stream/__ds/subscriptions/acme:s", `{"type":"pull-wake","pattern":"acme:**","wake_stream":"globex:s"}`, all("403"), nil},
		{"POST /v1/tickets", `{"grants":[{"may":["read"],"prefix":""}]}`, [3]string{"403", "403", "201"}, nil},
	} {
		check(r)
	}
	// The first three responses to B are the same, so B cannot find out which of these runs exist.
	same := map[string]bool{}
	for _, id := range []string{"acme:other", "acme:none", "globex:x"} {
		_, response := v.send(callers[0], names.Replace("GET /v1/runs/"+id), "")
		same[response] = true
	}
	if len(same) != 1 {
		t.Errorf("B can tell the runs apart: %v", same)
	}
	more := v.must(k, "POST /v1/tickets", `{"grants":[{"may":["read"],"prefix":""}]}`, "ticket")
	if status, _ := v.send(more, names.Replace("GET /v1/runs/globex:x"), ""); status != 403 {
		t.Errorf("a ticket for more than K may do: %d", status)
	}
	checkTakenOver(v, root, names, callers, check)
	checkResume(v, root, names, run, callers)
	checkFleet(v, root, x, k)
	checkInvalid(v, root, names)
}

// matches reports whether a status is one of those in want.
func matches(want string, status int) bool {
	for w := range strings.SplitSeq(want, " or ") {
		if w == fmt.Sprint(status) || w == fmt.Sprintf("%dxx", status/100) {
			return true
		}
	}
	return false
}

// checkTakenOver: after somebody acquired the run, nobody writes at epoch 1 any more.
func checkTakenOver(v *visitor, root string, names *strings.Replacer, _ [3]string, check func(row)) {
	v.t.Helper()
	epoch := v.must(root, names.Replace("GET /v1/runs/acme:job-1"), "", "epoch")
	v.must(root, names.Replace("POST /v1/runs/acme:job-1/lease"), `{"holder":"next","steal":true,"ifEpoch":`+epoch+`}`, "")
	check(row{"POST /v1/runs/acme:job-1/events", `{"type":"CUSTOM","name":"n","value":1}`, [3]string{"403", "409", "409"}, []string{"Run-Epoch: 1"}})
}

// checkResume: an untrusted host cannot decide on an interrupt with the RUN_STARTED of its run.
func checkResume(v *visitor, root string, names *strings.Replacer, run func(id, thread, more string), callers [3]string) {
	v.t.Helper()
	run("acme:answer-0", "acme:answer", "")
	v.must(root, names.Replace("POST /v1/runs/acme:answer-0/events"),
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"approval"}]}}`, "")
	run("acme:answer-1", "acme:answer", `,"started":false,"holder":"h"`)
	host := v.must(root, "POST /v1/tickets", names.Replace(`{"grants":[{"may":["read","write"],"run":"acme:answer-1","epoch":1}]}`), "ticket")
	body := `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i","status":"resolved"}]}}`
	for _, c := range []struct {
		who, credential string
		want            int
	}{{"B", callers[0], 403}, {"H", host, 403}, {"K", callers[2], 200}} {
		if status, response := v.send(c.credential, names.Replace("POST /v1/runs/acme:answer-1/events"), body, "Run-Epoch: 1"); status != c.want {
			v.t.Errorf("%s answers an interrupt: %d %s, want %d", c.who, status, response, c.want)
		}
	}
}

// checkFleet: DELETE /v1/leases releases only what the caller covers.
func checkFleet(v *visitor, root, x, k string) {
	v.t.Helper()
	holder := `{"holder":"fleet-` + x + `"}`
	ids := []string{"acme:f1-" + x, "acme:f2-" + x, "globex:f3-" + x}
	for _, id := range ids {
		v.must(root, "POST /v1/runs", fmt.Sprintf(`{"runId":%q,"holder":"fleet-%s","leaseMs":600000}`, id, x), "")
	}
	host := v.must(root, "POST /v1/tickets", fmt.Sprintf(`{"grants":[{"may":["read","write"],"run":%q,"epoch":1}]}`, ids[0]), "ticket")
	for _, c := range []struct {
		who, credential string
		released        string
	}{{"H", host, ids[0]}, {"K", k, ids[1]}, {"the root key", root, ids[2]}} {
		status, response := v.send(c.credential, "DELETE /v1/leases", holder)
		for _, id := range ids {
			if status != 200 || strings.Contains(response, id) != (id == c.released) {
				v.t.Errorf("%s releases %s: %d %s", c.who, c.released, status, response)
			}
		}
	}
}

// checkInvalid: a credential that is not valid gets 401 everywhere.
func checkInvalid(v *visitor, root string, names *strings.Replacer) {
	v.t.Helper()
	key, err := accesskey.Parse(root)
	if err != nil {
		v.t.Fatal(err)
	}
	grant := names.Replace(`{"may":["read"],"thread":"acme:42"}`)
	valid := jwt(key, "EdDSA", claims(time.Now(), grant))
	other := accesskey.New()
	other.ID = key.ID
	id := v.must(root, "POST /v1/keys", `{"name":"revoked","grants":[{"may":["read"],"prefix":"acme:"}]}`, "id")
	revoked := v.must(root, "POST /v1/keys/"+id+"/rotate", `{"graceMs":0}`, "key")
	v.must(root, "DELETE /v1/keys/"+id, "", "")
	request := names.Replace("GET /v1/threads/acme:42")
	if status, response := v.send(valid, request, ""); status != 200 {
		v.t.Errorf("a ticket that a program has signed: %d %s", status, response)
	}
	for what, credential := range map[string]string{
		"expired": jwt(key, "EdDSA", claims(time.Now().Add(-2*time.Hour), grant)), "revoked": revoked,
		"one byte too short": valid[:len(valid)-1], "a key that is too short": root[:len(root)-1],
		"of another key": jwt(other, "EdDSA", claims(time.Now(), grant)),
		"alg none":       jwt(key, "none", claims(time.Now(), grant)), "alg HS256": jwt(key, "HS256", claims(time.Now(), grant)),
	} {
		if status, response := v.send(credential, request, ""); status != 401 {
			v.t.Errorf("%s: %d %s", what, status, response)
		}
	}
	if status, response := v.send(root, request+"?ticket=%s", ""); status != 401 {
		v.t.Errorf("a key in the URL: %d %s", status, response)
	}
}
