package apitest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/internal/test/await"
)

var (
	strictly      = []string{"Prefer", "handling=strict"}
	pathParameter = regexp.MustCompile(`[:*](\w+)`)
)

// ignores requires the value of Runlog-Ignored.
func (h *harness) ignores(r httpResponse, want string) {
	h.t.Helper()
	if got := r.header.Get("Runlog-Ignored"); got != want {
		h.t.Errorf("ignored %q, want %q: %s", got, want, r)
	}
}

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
	for _, r := range start(t, withSkips).routes() {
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

// This test also covers the routes that are added later.
func TestEveryRouteRejectsUnknownNamesIfStrict(t *testing.T) {
	t.Parallel()
	root := event.NewAccessKey()
	h := start(t, withSkips, secured(root))
	as := bearer(root.Text())
	h.must(201, "POST", "/v1/runs", `{"runId":"x","holder":"h","leaseMs":600000}`, as...)
	key := h.must(201, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, as...).json(t, "id").(string)
	for _, r := range h.routes() {
		known := names.Of(r.method, r.path)
		if known.FreeQuery || r.method == "OPTIONS" {
			continue
		}
		want := "bogus, unheard"
		if known.FreeBody {
			want = "bogus"
		}
		path := pathParameter.ReplaceAllString(strings.Replace(r.path, "keys/:id", "keys/"+key, 1), "x")
		got := h.problem(400, "bad_request", r.method, path+"?bogus=1", `{"unheard":1}`, slices.Concat(as, strictly, []string{"Run-Epoch", "1"})...)
		h.ignores(got, want)
		h.mentions(got, slices.Concat(known.Query, known.Fields, []string{want})...)
		if got.header.Get("Runlog-Token") != "" || got.header.Get("Preference-Applied") != "handling=strict" {
			t.Errorf("%s %s: %v", r.method, path, got.header)
		}
	}
	h.has(h.get("/v1/runs", as...), "runs.#.lease.state", `["held"]`)
}

func TestUnknownNamesAreListed(t *testing.T) {
	t.Parallel()
	n := newNode(t, event.LevelCurrent)
	h := serve(t, n, func(c *gateway.Config) { c.Subscriptions = subscribing{n} })
	h.run("r")
	for _, id := range []string{"a", "b", "c"} {
		h.run(id, finished())
	}
	const subscription = "/v1/stream/__ds/subscriptions/s"
	for _, c := range []struct {
		status                      int
		method, path, body, ignored string
	}{
		{201, "POST", "/v1/runs?sync", `{"runId":"new","model":null,"messages":[]}`, "sync, messages, model"},
		{200, "GET", "/v1/runs/r/events?offset=4&&offset=5&%6cimit=1", "", "offset"},
		{200, "HEAD", "/v1/runs/r?scope=thread", "", "scope"},
		{204, "DELETE", "/v1/runs/a?dryRun=true;now", "", "dryRun"},
		{204, "DELETE", "/v1/runs/b", `{"dryRun":true}`, "dryRun"},
		{204, "DELETE", "/v1/runs/c", "dryRun=true", "body"},
		{200, "GET", "/v1/runs?a%0D%0Ab,%20%C3%BC=1&=2", "", `a%0D%0Ab%2C%20%C3%BC, ""`},
		{201, "PUT", "/v1/schedules/s", `{"cron":"@daily","expiresAt":1}`, "expiresAt"},
		{201, "PUT", "/v1/stream/s?ttl=1", "", "ttl"},
		{201, "PUT", subscription, `{"type":"pull-wake","pattern":"x/*","wake_stream":"s","secret":"1"}`, "secret"},
		{204, "DELETE", subscription + "?dryRun", "", "dryRun"},
	} {
		// If the strict request had an effect, the second one would get another status.
		h.ignores(h.must(400, c.method, c.path, c.body, strictly...), c.ignored)
		h.ignores(h.must(c.status, c.method, c.path, c.body), c.ignored)
	}
	if got := h.sse("/v1/runs/r/events?offset=4").resp.Header; got.Get("Runlog-Ignored") != "offset" || !slices.Contains(got["Vary"], "Prefer") {
		t.Errorf("a tail has the headers %v", got)
	}
}

func TestKnownNamesAndFreeDataPassIfStrict(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, c := range [][3]string{
		{"POST", "/v1/runs", `{"runId":"r","input":{"mine":1},"metadata":{"mine":1}}`},
		{"POST", "/v1/runs/r/events", `{"type":"RUN_FINISHED","mine":1}`},
		{"GET", "/v1/runs?metadata.mine=1&ticket=open"},
		{"GET", "/v1/runs/r/events?lastEventId=0"},
		{"POST", "/v1/threads/r/connect", `{"tools":[],"forwardedProps":{}}`},
		{"PUT", "/v1/stream/s", `{"mine":1}`},
		{"OPTIONS", "/v1/stream/s?offset=-1"},
		{"GET", "/ui/runs?status=failed"},
		{"DELETE", "/v1/runs/r", "{}"},
	} {
		r := h.do(c[0], c[1], c[2], strictly...)
		if h.ignores(r, ""); r.status >= 300 || r.header.Get("Preference-Applied") != "handling=strict" {
			t.Errorf("%s: %s, %v", c, r, r.header)
		}
	}
}

func TestFormsOfTheStrictPreference(t *testing.T) {
	t.Parallel()
	h := start(t)
	for preference, strict := range map[string]bool{
		`wait=5, Handling = "strict"; x=1`:  true,
		"handling=strict, handling=lenient": true,
		"handling=lenient, handling=strict": false,
		"wait=5; handling=strict":           false,
		"handling":                          false,
	} {
		r := h.get("/v1/runs?bogus", "Prefer", "respond-async", "Prefer", preference)
		if (r.status == 400) != strict || (r.header["Preference-Applied"] != nil) != strict {
			t.Errorf("%s: %s, %v", preference, r, r.header)
		}
	}
}

func TestUnknownNamesAcrossOrigins(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, path := range []string{"/v1/runs?bogus", "/v1/stream/s?bogus"} {
		allowed := h.must(204, "OPTIONS", path, "", "Origin", "http://localhost:3000").header.Get("Access-Control-Allow-Headers")
		exposed := h.must(400, "GET", path, "", "Origin", "http://localhost:3000", "Prefer", "handling=strict").header.Get("Access-Control-Expose-Headers")
		if !strings.Contains(allowed, "Prefer,") || !strings.Contains(exposed, "Runlog-Ignored") || !strings.Contains(exposed, "Preference-Applied") {
			t.Errorf("%s allows %q, and exposes %q", path, allowed, exposed)
		}
	}
}

func TestUnknownNamesAreCountedAndReported(t *testing.T) {
	t.Parallel()
	reports := make(chan string, 3)
	h := start(t, func(c *gateway.Config) { c.OnIgnored = func(route, names string) { reports <- route + " " + names } })
	h.get("/v1/runs?limit=1")
	h.get("/v1/runs?rejected", strictly...)
	h.get("/v1/runs?a&b")
	await.Until(t, "a report", func() bool { return len(reports) > 0 })
	if got := <-reports; got != "GET /v1/runs a, b" {
		t.Errorf("reported %q", got)
	}
	h.mentions(h.get("/metrics"), `runlog_gateway_requests_with_ignored_names_total{route="GET /v1/runs"} 2`)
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
