package apitest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/internal/names"
)

var pathParameter = regexp.MustCompile(`[:*](\w+)`)

// mentions requires texts in the body of a response.
func (h *harness) mentions(r httpResponse, texts ...string) {
	h.t.Helper()
	for _, text := range texts {
		if !strings.Contains(string(r.body), text) {
			h.t.Errorf("%q is not in %s", text, r)
		}
	}
}

func TestOpenAPIHasTheKnownNames(t *testing.T) {
	t.Parallel()
	doc := loadOpenAPI(t)
	text := func(r *names.Route) string {
		return fmt.Sprintf("query %v, fields %v, Last-Event-ID %v", slices.Sorted(slices.Values(r.Query)), slices.Sorted(slices.Values(r.Fields)), r.Resumes)
	}
	for _, r := range start(t, withSkips).checkedRoutes() {
		item := doc.Paths.Find(pathParameter.ReplaceAllString(r.path, "{$1}"))
		known, described := names.Of(r.method, r.path), describedNames(item, r.method)
		if text(known) != text(described) || known.FreeBody != described.FreeBody {
			t.Errorf("%s %s\ninternal/names/table.go: %s, free body %v\ndocs/openapi.yaml:       %s, free body %v",
				r.method, r.path, text(known), known.FreeBody, text(described), described.FreeBody)
		}
	}
}

// describedNames returns the names that the document gives to an operation.
func describedNames(item *openapi3.PathItem, method string) *names.Route {
	r, op := new(names.Route), item.GetOperation(method)
	for _, p := range slices.Concat(item.Parameters, op.Parameters) {
		if p.Value.In == "query" {
			r.Query = append(r.Query, p.Value.Name)
		}
		r.Resumes = r.Resumes || p.Value.Name == "Last-Event-ID"
	}
	if op.RequestBody == nil {
		return r
	}
	content := op.RequestBody.Value.Content["application/json"]
	if content == nil || content.Schema == nil || !content.Schema.Value.Type.Is("object") {
		r.FreeBody = true
		return r
	}
	schema := content.Schema.Value
	if open := schema.AdditionalProperties.Has; open != nil && *open && len(schema.Properties) > 0 {
		r.FreeBody = true
		return r
	}
	for name, field := range schema.Properties {
		if !field.Value.ReadOnly {
			r.Fields = append(r.Fields, name)
		}
	}
	return r
}

// checkedRoutes returns the routes of the API, without those of Durable Streams.
func (h *harness) checkedRoutes() []route {
	return slices.DeleteFunc(h.routes(), func(r route) bool {
		return !strings.HasPrefix(r.path, "/v1/") || strings.HasPrefix(r.path, "/v1/stream/")
	})
}

// This test also covers the routes that are added later.
func TestEveryRouteRejectsUnknownNames(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, withSkips, secured(root))
	as := append(bearer(root.Text()), "Run-Epoch", "1")
	h.must(201, "POST", "/v1/runs", `{"runId":"x","holder":"h","leaseMs":600000}`, as[:2]...)
	key := h.must(201, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, as[:2]...).json(t, "id").(string)
	for _, r := range h.checkedRoutes() {
		known := names.Of(r.method, r.path)
		path := pathParameter.ReplaceAllString(strings.Replace(r.path, "keys/:id", "keys/"+key, 1), "x")
		rejects := func(name, path, body string, listed []string) {
			got := h.problem(400, "bad_request", r.method, path, body, as...)
			h.has(got, "name", `"`+name+`"`)
			if h.mentions(got, listed...); got.header.Get("Runlog-Token") != "" {
				t.Errorf("%s %s has written", r.method, path)
			}
		}
		rejects("bogus", path+"?bogus=1", "", known.Query)
		if !known.FreeBody {
			rejects("unheard", path, `{"unheard":1}`, known.Fields)
		}
	}
	h.has(h.get("/v1/runs", as[:2]...), "runs.#.lease.state", `["held"]`)
}

func TestUnknownNamesHaveNoEffect(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r", finished())
	for _, c := range [][4]string{
		{"POST", "/v1/runs", `{"runId":"new","messages":[]}`, "messages is not known; use it as a field of input"},
		{"POST", "/v1/runs", `{"aaa":1,"run_id":"new"}`, "the field is called runId"},
		{"POST", "/v1/runs", `{"runId":"new","input":{},"input":{}}`, "input is there more than once"},
		{"GET", "/v1/runs/r/events?%6cimit=1&&offset=5", "", "offset is not known; the parameters are from, after"},
		{"GET", "/v1/runs?=2", "", "is not known"},
		{"GET", "/v1/runs?" + strings.Repeat("ü", 500), "", "ü… is not known"},
		{"GET", "/v1/threads/t?threadId=other", "", "threadId is not known"},
		{"DELETE", "/v1/runs/r?dryRun=true;now", "", "dryRun is not known; this route has no parameters"},
		{"DELETE", "/v1/runs/r", `{"dryRun":true}`, "dryRun is not known; this route has no fields"},
		{"DELETE", "/v1/runs/r", "dryRun=true", "the body must be empty"},
	} {
		h.mentions(h.problem(400, "bad_request", c[0], c[1], c[2]), c[3])
	}
	h.has(h.get("/v1/runs"), "runs.#.runId", `["r"]`)
}

func TestFreeDataAndAllowedNamesPass(t *testing.T) {
	t.Parallel()
	n := newNode(t, event.LevelCurrent)
	h := serve(t, n, func(c *gateway.Config) { c.Subscriptions, c.AllowedNames = subscribing{n}, []string{"tenant"} })
	for _, c := range [][3]string{
		{"POST", "/v1/runs?_=1", `{"runId":"r","input":{"mine":1},"metadata":{"mine":1},"tenant":1,"_":1}`},
		{"POST", "/v1/runs/r/events", `{"type":"RUN_FINISHED","mine":1}`},
		{"POST", "/v1/claims", `{"holder":"h","tenant":1}`},
		{"GET", "/v1/runs?metadata.mine=1&ticket=open&tenant=acme"},
		{"GET", "/v1/runs/r/events?lastEventId=0&threadId=t&runId=r"},
		{"POST", "/v1/threads/r/connect", `{"tools":[],"forwardedProps":{}}`},
		{"PUT", "/v1/schedules/s", `{"cron":"@daily","expiresAt":1}`},
		{"PUT", "/v1/stream/s?userId=7", `{"mine":1}`},
		{"PUT", "/v1/stream/__ds/subscriptions/s?mine", `{"type":"pull-wake","pattern":"x/*","wake_stream":"s","mine":"1"}`},
		{"GET", "/ui/runs?status=failed"},
		{"GET", "/healthz?verbose"},
		{"DELETE", "/v1/runs/r", `{"tenant":1}`},
	} {
		if r := h.do(c[0], c[1], c[2]); r.status >= 300 {
			t.Errorf("%s: %s", c, r)
		}
	}
	h.problem(400, "bad_request", "GET", "/v1/stream/_runs?thread_id=t", "")
}

func TestNotFoundSaysWhatToDo(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.mentions(h.problem(404, "not_found", "GET", "/v1/run", ""), "/docs/reference/routes.md")
	h.mentions(h.problem(404, "run_not_found", "POST", "/v1/runs/r/events", custom(1)), "RUN_STARTED", "POST /v1/runs")
	h.mentions(h.problem(404, "run_not_found", "POST", "/v1/runs/r/replay", custom(1)), "RUN_STARTED")
	h.mentions(h.must(200, "POST", "/v1/append", appendLine("1", "r", custom(1))), "run_not_found", "RUN_STARTED")
	for _, stream := range []string{"s", "runs/r"} {
		h.mentions(h.must(404, "POST", "/v1/stream/"+stream, custom(1), "Content-Type", "application/json"), "PUT")
	}
}
