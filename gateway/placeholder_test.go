package gateway

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
)

// routesWithMetadata ends each route that filters by metadata so that a parameter can follow.
var routesWithMetadata = []string{"/v1/runs?", "/v1/threads?", "/v1/search?q=hi&", "/v1/stats?"}

// labelled creates a run and a thread with the same id and metadata.
func (h *harness) labelled(id, metadata string, as ...string) {
	h.t.Helper()
	h.ask(id, id, `,"metadata":`+metadata, as...)
	h.must(200, "PATCH", "/v1/threads/"+id, `{"metadata":`+metadata+`}`, as...)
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

func TestPlaceholderIsRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.labelled("a", `{"user":"ana","name":"ana"}`)
	for _, route := range routesWithMetadata {
		h.mentions(h.problem(400, "bad_request", "GET", route+"metadata.NAME=ana", ""), "metadata.NAME is a placeholder", "generate the client again")
		h.get(route + "metadata=NAME=ana")
		h.get(route+"metadata.NAME=ana", "Runlog-Client-Level", "15")
	}
}

func TestFieldThatIsCalledLikeThePlaceholder(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.labelled("a", `{"NAME":"ana"}`)
	for _, route := range routesWithMetadata {
		h.get(route + "metadata.NAME=nobody")
	}
	for i := range event.DefaultRunLimit {
		h.node.skip(1e6)
		h.run(fmt.Sprint("later", i))
	}
	h.has(h.get("/v1/runs?metadata.NAME=ana"), "runs.#.runId", `["a"]`)
	h.has(h.get("/v1/runs?metadata.NAME=ana&status=failed"), "runs", "[]")
	h.has(h.get("/v1/threads?metadata.NAME=ana"), "threads.#.threadId", `["a"]`)
	h.has(h.get("/v1/search?q=hi&metadata.NAME=ana"), "hits.#.runId", `["a"]`)
	h.has(h.get("/v1/stats?since=0&metadata.NAME=ana"), "runs.running", "1")
}

// The response must not tell one tenant about the metadata of another.
func TestPlaceholderCountsOnlyReadableMetadata(t *testing.T) {
	t.Parallel()
	root := event.NewAccessKey()
	h := start(t, secured(root))
	h.labelled("acme:a", `{"NAME":"ana"}`, bearer(root.Text())...)
	reader := func(grants string) []string { return bearer(ticketOf(t, root, grants)) }
	for _, route := range routesWithMetadata {
		h.get(route+"metadata.NAME=ana", reader(`[{"may":["read"],"prefix":"acme:"}]`)...)
		h.problem(400, "bad_request", "GET", route+"metadata.NAME=ana", "", reader(`[{"may":["read"],"prefix":"bolt:"}]`)...)
		h.problem(400, "bad_request", "GET", route+"metadata.NAME=ana", "", reader(`[{"may":["read"],"prefix":"bolt:"},{"may":["read"],"prefix":"core:"}]`)...)
	}
	h.has(h.get("/v1/runs?threadId=acme:a&metadata.NAME=ana", reader(`[{"may":["read"],"thread":"acme:a"}]`)...), "runs.#", "1")
	h.has(h.get("/v1/search?q=hi&metadata.NAME=ana", reader(`[{"may":["read"],"run":"acme:a"}]`)...), "hits.#", "1")
}
