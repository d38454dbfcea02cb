package apitest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestMetadataOfThreads(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.problem(404, "thread_not_found", "PATCH", "/v1/threads/t", `{"metadata":{"title":"x"}}`)
	h.enqueue("a", "t", `,"metadata":{"user":7,"plan":"pr\u006f"}`)
	h.enqueue("b", "u", `,"metadata":{"user":"7","deep":{"plan":"pro"}},"agent":"n"`)
	h.must(200, "PATCH", "/v1/threads/t", `{"metadata":{"title":"x","pinned":true}}`)
	const merged = `{"pinned":true,"n":12345678901234567890}`
	h.has(h.must(200, "PATCH", "/v1/threads/t", `{"metadata":{"title":null,"n":12345678901234567890}}`), "metadata", merged)
	h.problem(400, "bad_request", "PATCH", "/v1/threads/t", `{"metadata":null}`)
	h.problem(413, "too_large", "PATCH", "/v1/threads/t", `{"metadata":{"a":"`+strings.Repeat("x", 64<<10-20)+`"}}`)
	h.has(h.get("/v1/threads/t"), "metadata", merged)
	h.has(h.get("/v1/threads?metadata.pinned=true"), "threads.#.metadata", "["+merged+"]")
	h.has(h.get("/v1/threads?agent=n"), "threads.#.threadId", `["u"]`)
	h.has(h.get("/v1/runs?metadata.user=7"), "runs.#.runId", `["b","a"]`)
	h.has(h.get("/v1/runs?metadata.user=7&metadata.plan=pro"), "runs.#.runId", `["a"]`)
	h.has(h.get("/v1/search?q=hi&metadata.plan=pro"), "hits.#.runId", `["a"]`)
	h.has(h.get("/v1/stats?since=0&agent=n"), "runs.running", "1")
	h.problem(400, "bad_request", "GET", "/v1/runs?metadata.a="+strings.Repeat("x", 257), "")

	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.must(204, "DELETE", "/v1/threads/t", "")
	h.enqueue("c", "t", "")
	h.has(h.get("/v1/threads/t"), "metadata", "")
}

func TestMetadataFilterAsPairs(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.labelled("a", `{"user":7,"rule":"x=1, y&z","note":""}`)
	h.labelled("b", `{"user":7}`)
	h.labelled("c", `{"user":8}`)
	h.has(h.get("/v1/runs?metadata=user=7"), "runs.#.runId", `["b","a"]`)
	for _, filter := range []string{"metadata=user%3D7&metadata=rule%3Dx%3D1%2C+y%26z", "metadata.user=7&metadata=note="} {
		h.has(h.get("/v1/runs?"+filter), "runs.#.runId", `["a"]`)
		h.has(h.get("/v1/threads?"+filter), "threads.#.threadId", `["a"]`)
		h.has(h.get("/v1/search?q=hi&"+filter), "hits.#.runId", `["a"]`)
		h.has(h.get("/v1/stats?since=0&"+filter), "runs.running", "1")
	}
	tooMany := "metadata.user=7"
	for name := 'a'; name < 'a'+16; name++ {
		tooMany += "&metadata=" + string(name) + "=1"
	}
	for filter, reason := range map[string]string{
		"metadata=user":                          "a name and a value",
		"metadata=":                              "a name and a value",
		"metadata==7":                            "a name and a value",
		"metadata=user=7&metadata=user=8":        "more than once",
		"metadata=user=7&metadata.user=8":        "more than once",
		"metadata=a=" + strings.Repeat("x", 257): "at most 256 bytes",
		tooMany:                                  "at most 16 filters",
	} {
		h.mentions(h.problem(400, "bad_request", "GET", "/v1/runs?"+filter, ""), reason)
	}
}

// labelled creates a run and a thread with the same id and metadata.
func (h *harness) labelled(id, metadata string) {
	h.t.Helper()
	h.enqueue(id, id, `,"metadata":`+metadata)
	h.must(200, "PATCH", "/v1/threads/"+id, `{"metadata":`+metadata+`}`)
}

// A generated client sends each name as it stands in the description.
func TestOpenAPIHasNoPlaceholders(t *testing.T) {
	t.Parallel()
	placeholder := regexp.MustCompile(`[.*<{]|\[.+\]|(^|[^A-Za-z])[A-Z]{2,}`)
	for path, item := range loadOpenAPI(t).Paths.Map() {
		for _, op := range item.Operations() {
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				if name := p.Value.Name; name != "Stream-TTL" && name != "Last-Event-ID" && placeholder.MatchString(name) {
					t.Errorf("%s has the parameter %s", path, name)
				}
			}
		}
	}
}
