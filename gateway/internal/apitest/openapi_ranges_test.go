package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

// The description gives each number in a request's body the range that the gateway accepts.
func TestOpenAPIRanges(t *testing.T) {
	t.Parallel()
	doc, root := loadOpenAPI(t), accesskey.New()
	h := start(t, secured(root), withSkips)
	headers := []string{"Authorization", "Bearer " + root.Text(), "Run-Epoch", "1"}
	const holder, grants = `"holder":"h",`, `"grants":[{"may":["observe"]}],`
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`, headers...)
	key := h.must(201, "POST", "/v1/keys", "{"+grants+`"name":"n"}`, headers...).json(t, "id").(string)
	ids := strings.NewReplacer("{runId}", "r", "{name}", "n", "{id}", key)
	for _, route := range []struct{ method, path, required string }{
		{"POST", "/v1/runs", ""},
		{"POST", "/v1/runs/{runId}/cancel", ""},
		{"POST", "/v1/runs/{runId}/wait", ""},
		{"POST", "/v1/runs/{runId}/lease", holder},
		{"PUT", "/v1/runs/{runId}/lease", ""},
		{"PUT", "/v1/leases", holder + `"runs":[],`},
		{"DELETE", "/v1/leases", holder},
		{"POST", "/v1/locks/{name}", holder},
		{"PUT", "/v1/locks/{name}", ""},
		{"POST", "/v1/claims", holder},
		{"PATCH", "/v1/agents/{name}", ""},
		{"POST", "/v1/tickets", grants},
		{"POST", "/v1/keys", grants},
		{"POST", "/v1/keys/{id}/rotate", ""},
		{"POST", "/v1/test/skip", ""},
	} {
		body := doc.Paths.Value(route.path).GetOperation(route.method).RequestBody.Value.Content.Get("application/json")
		for name, field := range body.Schema.Value.Properties {
			if !field.Value.Type.Is("integer") || name == "retainMs" { // its error has other words
				continue
			}
			want := "no range"
			if low, high := field.Value.Min, field.Value.Max; low != nil && high != nil {
				want = fmt.Sprintf("body %s must be a whole number between %.0f and %.0f", name, *low, *high)
			}
			r := h.must(400, route.method, ids.Replace(route.path), fmt.Sprintf(`{%s%q:-2}`, route.required, name), headers...)
			if got := r.json(t, "detail"); got != want {
				t.Errorf("%s %s: the gateway says %q, and the description has %q", route.method, route.path, got, want)
			}
		}
	}
}
