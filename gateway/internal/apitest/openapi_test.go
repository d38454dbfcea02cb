package apitest

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/test/tier"
)

var update = flag.Bool("update", false, "rewrite docs/openapi.json from docs/openapi.yaml")

func loadOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromFile("../../../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		t.Fatal(err)
	}
	return doc
}

// The served JSON document is the same as the YAML file.
func TestOpenAPIJSON(t *testing.T) {
	doc := loadOpenAPI(t)
	want, err := doc.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	want = inOrderOfSource(t, want, "")
	var file bytes.Buffer
	if err := json.Indent(&file, want, "", "\t"); err != nil {
		t.Fatal(err)
	}
	file.WriteByte('\n')
	if *update {
		if err := os.WriteFile("../../../docs/openapi.json", file.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
		return // this binary still embeds the old file
	}
	if !bytes.Equal(file.Bytes(), docs.OpenAPI) {
		t.Error("docs/openapi.json is not docs/openapi.yaml: run `go test ./gateway/internal/apitest -run OpenAPI -update`")
	}
	if r := start(t).must(200, "GET", "/openapi.json", ""); !bytes.Equal(r.body, want) {
		t.Error("another document is served")
	}
}

// inOrderOfSource gives the fields of the document and its paths the order of openapi.yaml, because the library sorts
// them. indent is that of the object's fields there.
func inOrderOfSource(t *testing.T, object []byte, indent string) []byte {
	t.Helper()
	source, err := os.ReadFile("../../../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var values map[string]json.RawMessage
	if err := json.Unmarshal(object, &values); err != nil {
		t.Fatal(err)
	}
	if paths := values["paths"]; paths != nil {
		values["paths"] = inOrderOfSource(t, paths, "  ")
	}
	var fields []string
	for line := range strings.Lines(string(source)) {
		if name, _, _ := strings.Cut(strings.TrimPrefix(line, indent), ":"); values[name] != nil {
			fields = append(fields, fmt.Sprintf("%q:%s", name, values[name]))
		}
	}
	if len(fields) != len(values) {
		t.Fatalf("found %d of %d members in the source", len(fields), len(values))
	}
	return []byte("{" + strings.Join(fields, ",") + "}")
}

// Readers find a route by its tag, and the first ones are what each user needs.
func TestOpenAPIGroups(t *testing.T) {
	t.Parallel()
	var declared, used []string
	for _, tag := range loadOpenAPI(t).Tags {
		declared = append(declared, tag.Name)
	}
	for _, match := range regexp.MustCompile(`"tags": \[\s+"(\w+)"\s+\]`).FindAllSubmatch(docs.OpenAPI, -1) {
		used = append(used, string(match[1]))
	}
	if used = slices.Compact(used); !slices.Equal(used, declared) || used[0] != "events" || used[1] != "projections" {
		t.Errorf("the routes have the tags %v, and the document declares %v", used, declared)
	}
}

// The document describes exactly the routes that exist, and lists every problem code.
func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	t.Parallel()
	doc := loadOpenAPI(t)
	var described, served []string
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			described = append(described, method+" "+path)
		}
	}
	param := regexp.MustCompile(`[:*](\w+)`)
	h := start(t, withSkips)
	for _, r := range h.routes() {
		served = append(served, r.method+" "+param.ReplaceAllString(r.path, "{$1}"))
	}
	slices.Sort(described)
	slices.Sort(served)
	if !slices.Equal(described, served) {
		t.Errorf("described:\n%s\nserved:\n%s", strings.Join(described, "\n"), strings.Join(served, "\n"))
	}
	listed := doc.Components.Schemas["Problem"].Value.Properties["code"].Value.Enum
	for _, code := range response.Codes() {
		if !slices.Contains(listed, any(code)) {
			t.Errorf("code %s is not listed", code)
		}
	}
	if len(listed) != len(response.Codes()) {
		t.Errorf("%d codes are listed, there are %d", len(listed), len(response.Codes()))
	}
}

// conformance checks requests and responses with the document.
type conformance struct {
	h      *harness
	router routers.Router
	seen   map[string]bool // ids of operations that responded without a problem
}

// check sends a request and validates the response. It also validates the request, unless that is wrong on
// purpose.
func (c *conformance) check(status int, method, path, body string, headers ...string) {
	t := c.h.t
	t.Helper()
	r := c.h.must(status, method, path, body, headers...)
	req, err := http.NewRequest(method, c.h.srv.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.URL.Scheme, req.URL.Host, req.Host = "", "", "" // the server in the document is "/"
	if body == "" {
		// The creation of an empty stream names the stream's type. The validator would look for a body of that type.
		req.Header.Del("Content-Type")
	} else if req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	route, params, err := c.router.FindRoute(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	in := &openapi3filter.RequestValidationInput{
		Request: req, PathParams: params, Route: route,
		Options: &openapi3filter.Options{IncludeResponseStatus: true, MultiError: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc},
	}
	if status < 400 {
		if err := openapi3filter.ValidateRequest(context.Background(), in); err != nil {
			t.Errorf("%s %s: request: %v", method, path, err)
		}
		c.seen[route.Operation.OperationID] = true
	}
	out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: r.status, Header: r.header, Options: in.Options}
	out.SetBodyBytes(r.body)
	if err := openapi3filter.ValidateResponse(context.Background(), out); err != nil {
		t.Errorf("%s %s: answer %s: %v", method, path, r, err)
	}
}

// In every operation, the running gateway does what the document says.
func TestOpenAPIConformance(t *testing.T) {
	tier.Large(t)
	for _, ct := range []string{"application/x-ndjson", "text/event-stream", "application/octet-stream", "application/gzip", "text/html", "text/markdown"} {
		openapi3filter.RegisterBodyDecoder(ct, openapi3filter.PlainBodyDecoder)
	}
	doc := loadOpenAPI(t)
	// In OpenAPI 3.0.3, a schema without a type allows null. This validator wants a mark that linters reject.
	doc.Components.Schemas["Call"].Value.Properties["value"].Value.Nullable = true
	router, err := gorillamux.NewRouter(doc)
	if err != nil {
		t.Fatal(err)
	}
	c := &conformance{serve(t, pricedNode(t)), router, map[string]bool{}}
	c.service()
	c.runs()
	c.events()
	c.leases()
	c.claims()
	c.agentSettings()
	c.waits()
	c.retries()
	c.testsAndDeploys()
	c.streams()
	c.threads()
	c.seen["getManual"] = true // a redirect, which the client follows
	c.failures()
	c.access()
	c.stepRecords()
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			if !c.seen[op.OperationID] {
				t.Errorf("%s %s was not covered", method, path)
			}
		}
	}
}

func (c *conformance) service() {
	for _, path := range []string{"/", "/ui", "/ui/cluster", "/docs/README.md", "/docs/search?q=lease", "/llms.txt", "/openapi.json", "/js/client.tgz", "/python/", "/python/client.whl", "/healthz", "/readyz", "/metrics", "/v1/cluster"} {
		c.check(200, "GET", path, "")
	}
	c.check(204, "POST", "/v1/cluster/transfer-leadership", "{}")
	c.check(200, "POST", "/v1/cluster/nodes", `{"id":"n4","raft":"127.0.0.1:5440"}`)
	c.check(409, "POST", "/v1/cluster/nodes", `{"id":"stranger","raft":"127.0.0.1:5440"}`)
	c.check(400, "POST", "/v1/cluster/nodes", `{"id":"n4"}`)
	c.check(204, "DELETE", "/v1/cluster/nodes/n4", "")
	c.check(409, "DELETE", "/v1/cluster/nodes/n1", "")
	c.check(201, "PUT", "/v1/schedules/s", `{"cron":"0 7 * * MON-FRI","zone":"Europe/Berlin","input":{},"agent":"a","priority":"low"}`)
	c.check(200, "GET", "/v1/schedules/s", "")
	c.check(200, "GET", "/v1/schedules?prefix=s", "")
	c.check(200, "GET", "/v1/streams?prefix=s", "")
	c.check(204, "DELETE", "/v1/schedules/s", "")
	c.check(404, "GET", "/v1/schedules/s", "")
	c.check(200, "PUT", "/v1/cluster/retention", `{"maxAgeMs":2592000000,"maxRuns":null}`)
	c.check(200, "GET", "/v1/cluster/retention", "")
	c.check(400, "PUT", "/v1/cluster/retention", `{"maxAgeMs":30,"maxRuns":null}`)
	c.check(200, "PUT", "/v1/cluster/archive", `{"enabled":true,"keepLocalMs":-1}`)
	c.check(200, "GET", "/v1/cluster/archive", "")
	c.check(200, "GET", "/v1/cluster/erasure", "")
	c.check(200, "POST", "/v1/cluster/erasure?index=1", "")
	c.check(200, "GET", "/v1/backup", "", "Accept", "application/octet-stream")
}

func (c *conformance) runs() {
	c.check(201, "POST", "/v1/runs", "{}")
	c.check(201, "POST", "/v1/runs", `{"runId":"r","threadId":"t","parentRunId":"p","holder":"h","leaseMs":5000,"takeoverMs":0,
		"input":{"threadId":"t","runId":"r","messages":[]},"metadata":{"a":1},"started":true,"onBusy":"allow","grammar":"strict"}`, "Idempotency-Key", "k")
	c.check(201, "POST", "/v1/runs", `{"runId":"null","holder":null,"onBusy":null,"grammar":null,"input":null}`)
	c.check(200, "POST", "/v1/runs", `{"runId":"r","threadId":"t"}`)
	c.check(200, "GET", "/v1/runs?limit=1&status=running&order=asc", "")
	c.check(200, "GET", "/v1/runs/r?minOffset=1&consistency=linearizable", "")
	c.check(200, "PATCH", "/v1/runs/r", `{"metadata":{"b":[1]}}`, "Run-Epoch", "1")
	c.check(200, "PATCH", "/v1/runs/r", `{"retainMs":-1}`)
	c.check(200, "POST", "/v1/runs/gone/events", "["+started()+","+finished()+"]")
	c.check(200, "GET", "/v1/runs/gone", "")
	c.check(204, "DELETE", "/v1/runs/gone", "")
}

func (c *conformance) events() {
	const events = "/v1/runs/r/events"
	c.check(200, "POST", events, custom(1), "Run-Epoch", "1", "Expected-Offset", "1", "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")
	c.check(200, "POST", events, custom(1), "Run-Epoch", "1", "Expected-Offset", "1", "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")
	c.check(200, "POST", events, custom(2)+"\n"+custom(3), "Run-Epoch", "1", "Content-Type", "application/x-ndjson")
	c.check(200, "POST", events, `[{"type":"TEXT_MESSAGE_START","messageId":"m"},{"type":"TEXT_MESSAGE_END","messageId":"m"},
		{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n","parentMessageId":"m"},{"type":"TOOL_CALL_END","toolCallId":"c"},
		{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"cr","content":"done"}]`, "Run-Epoch", "1")
	c.check(200, "POST", "/v1/append", appendLine("1", "a", started())+"\n"+appendLine("2", "none", custom(1)), "Content-Type", "application/x-ndjson")
	c.check(415, "POST", "/v1/append", "x", "Content-Encoding", "gzip")
	c.check(200, "GET", events+"?from=1&limit=2&waitMs=5", "")
	c.check(200, "GET", events+"?live=false&envelope=true", "", "Accept", "application/x-ndjson")
	c.check(200, "GET", events+"?live=false&after=0", "", "Accept", "text/event-stream")
	c.check(200, "GET", events+"?live=false&join=snapshot&scope=run", "", "Accept", "text/event-stream")
	for _, p := range []string{"transcript", "tools", "state", "outline"} {
		c.check(200, "GET", "/v1/runs/r/"+p+"?at=8", "")
		c.check(304, "GET", "/v1/runs/r/"+p+"?at=8&scope=run", "", "If-None-Match", "*")
	}
	c.check(200, "POST", events, `{"type":"RUN_FINISHED","outcome":{"type":"success"},"usage":[],"result":7}`, "Run-Epoch", "1")
	c.check(204, "GET", events+"?from=10", "", "Accept", "text/event-stream")
	c.check(200, "GET", "/v1/runs/r", "")
}

func (c *conformance) threads() {
	c.check(200, "POST", "/v1/runs/talk/events", startIn("talk")+"\n"+said("m1", "hi")+"\n"+finished())
	for _, path := range []string{"?messages=1&limit=1&head=talk", "", "/transcript?head=talk", "/envelope?maxChars=1000&format=text", "/envelope",
		"/envelope?format=openai", "/envelope?format=anthropic", "/envelope?format=responses", "/prompt?head=talk&format=gemini&model=m", "/markdown",
		"?known=&attachmentMark=" + pageMark, "/attachments?digests=" + strings.Repeat("0", 32)} {
		c.check(200, "GET", "/v1/threads/talk"+path, "")
	}
	c.check(200, "GET", "/v1/runs/talk/markdown", "")
	c.check(200, "GET", "/v1/threads/t", "")
	c.check(200, "GET", "/v1/threads?prefix=t&limit=2&summary=true", "")
	c.finding()
	c.check(200, "GET", "/v1/threads/talk/events?after=0.1&live=false", "", "Last-Event-ID", "0.2")
	c.check(200, "POST", "/v1/threads/talk/connect", `{"threadId":"talk","runId":"x","messages":[{"id":"m1"}]}`)
	c.check(204, "DELETE", "/v1/threads/talk", "")
	c.check(200, "GET", "/v1/changes?from=0&limit=3&waitMs=1", "")
	c.check(200, "GET", "/v1/changes?live=false&after=0", "", "Accept", "text/event-stream")
	c.check(400, "GET", "/v1/threads/talk/events?after=x", "")
	c.check(404, "GET", "/v1/threads/talk?head=none", "")
	c.check(409, "DELETE", "/v1/threads/null", "")
	c.check(204, "DELETE", "/v1/threads/talk?cancel=true&children=true", "")
	c.check(416, "GET", "/v1/changes?from=99", "")
}

func (c *conformance) finding() {
	c.h.append("sought", started(), said("m1", "hi"), `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"greet","delta":"{}"}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"hi"}`,
		`{"type":"RUN_FINISHED","usage":[{"model":"m","inputTokens":1}]}`)
	c.check(200, "GET", "/v1/runs?summary=true", "")
	c.check(200, "GET", "/v1/search?q=hi&limit=1&prefix=s&status=completed&tool=greet&since=0&until=9007199254740991", "")
	c.h.append("thrown", started(), `{"type":"RUN_ERROR","code":"quota","message":"no"}`)
	c.check(200, "GET", "/v1/stats?since=0", "")
	c.check(200, "GET", "/v1/stats?since=0&interval=day&timeZone=Europe/Berlin&by=cause&inheritMetadata=true", "")
	c.check(400, "GET", "/v1/search?q=hi&cursor=x", "")
}

// access sends the requests about keys to another node, which has access control.
func (c *conformance) access() {
	c.check(200, "GET", "/v1/access", "")
	c.check(201, "POST", "/v1/tickets", `{"grants":[{"may":["read"],"thread":"t"}]}`)
	c.check(404, "GET", "/v1/keys", "")
	root := accesskey.New()
	c.h = start(c.h.t, secured(root))
	as := []string{"Authorization", "Bearer " + root.Text()}
	c.check(200, "GET", "/v1/access", "", as...)
	r := c.h.must(201, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, as...)
	path := "/v1/keys/" + r.json(c.h.t, "id").(string)
	c.check(201, "POST", "/v1/keys", `{"name":"n","grants":[{"may":["read"],"prefix":"a:"}],"expiresInMs":60000}`, as...)
	c.check(200, "GET", "/v1/keys", "", as...)
	c.check(200, "POST", path+"/rotate", `{"graceMs":0}`, as...)
	c.check(204, "DELETE", path, "", as...)
	c.check(404, "DELETE", path, "", as...)
	c.check(401, "GET", "/v1/access", "")
	c.check(403, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, "Authorization", "Bearer "+ticketOf(c.h.t, root, `[{"may":["observe"]}]`))
}

func (c *conformance) failures() {
	c.check(400, "POST", "/v1/runs", `{"runId":7}`)
	c.check(409, "POST", "/v1/runs", `{"runId":"r","threadId":"other"}`)
	c.check(400, "GET", "/v1/runs?cursor=x", "")
	c.check(404, "GET", "/v1/runs/none", "")
	c.check(410, "GET", "/v1/runs/gone", "")
	c.check(409, "PATCH", "/v1/runs/r", `{"metadata":{}}`, "Run-Epoch", "9")
	c.check(404, "DELETE", "/v1/runs/none", "")
	c.check(409, "POST", "/v1/runs/r/events", custom(1), "Run-Epoch", "1")
	c.check(428, "POST", "/v1/runs/r/events", custom(1))
	c.check(422, "POST", "/v1/runs/r/events", "x", "Content-Type", "text/plain")
	c.check(416, "GET", "/v1/runs/r/events?from=99", "")
	c.check(416, "GET", "/v1/runs/r/transcript?at=99", "")
	c.h.node.loseLeader()
	c.check(503, "POST", "/v1/cluster/transfer-leadership", "")
	c.check(503, "GET", "/readyz", "")
	c.check(503, "POST", "/v1/runs/r/events", custom(1))
}
