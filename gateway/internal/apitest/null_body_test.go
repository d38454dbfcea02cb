package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/internal/test/tier"
)

// Some generated clients send null for an absent body. This test also covers the routes that are added later.
func TestNullIsAnEmptyBody(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	doc, root := loadOpenAPI(t), accesskey.New()
	headers := append(bearer(root.Text()), "Run-Epoch", "1", "Content-Type", "application/json")
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			if op.RequestBody == nil || op.RequestBody.Value.Required || op.RequestBody.Value.Content["application/json"] == nil {
				continue
			}
			send := func(body string) int {
				h := start(t, secured(root))
				h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`, bearer(root.Text())...)
				h.must(200, "POST", "/v1/locks/l", `{"holder":"h"}`, bearer(root.Text())...)
				if strings.HasSuffix(path, "/retry") {
					h.must(200, "POST", "/v1/runs/r/events", agentFailed, headers...)
				}
				key := h.must(201, "POST", "/v1/keys", `{"grants":[{"may":["observe"]}]}`, bearer(root.Text())...).json(t, "id").(string)
				ids := strings.NewReplacer("{runId}", "r", "{threadId}", "new", "{name}", "l", "{id}", key)
				return h.do(method, ids.Replace(path), body, headers...).status
			}
			if empty, null := send(""), send(" null\n"); empty >= 300 || null != empty {
				t.Errorf("%s %s: %d without a body, and %d with null", method, path, empty, null)
			}
		}
	}
}

func TestNullReplacesNoContent(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	h.mentions(h.problem(400, "bad_request", "POST", "/v1/claims", "null"), "holder is missing")
	h.problem(400, "bad_request", "PATCH", "/v1/runs/r", "null")
	h.problem(400, "bad_request", "PUT", "/v1/cluster/retention", "null")
	h.must(201, "PUT", chat, "null", asJSON...)
	if r := h.get(chat + "?offset=-1"); string(r.body) != "[null]" {
		t.Errorf("a stream has lost its message: %s", r)
	}
}
