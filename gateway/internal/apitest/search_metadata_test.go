package apitest

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

func TestSearchTakesMetadataFromTheThread(t *testing.T) {
	t.Parallel()
	// With many labelled threads, the search checks each run. With few, it reads their lists.
	for _, others := range []int{0, 201} {
		t.Run(fmt.Sprint(others, " other threads"), func(t *testing.T) {
			t.Parallel()
			key := accesskey.New()
			h, root := start(t, secured(key)), bearer(key.Text())
			for _, run := range [][3]string{
				{"acme:plain", "acme:ana", `{}`}, {"acme:pro", "acme:ana", `{"plan":"pro"}`}, {"acme:bob", "acme:ana", `{"user":"bob"}`},
				{"acme:own", "acme:other", `{"user":"ana"}`}, {"acme:none", "acme:other", `{"plan":"pro"}`},
			} {
				h.enqueue(run[0], run[1], `,"metadata":`+run[2], root...)
			}
			h.must(200, "PATCH", "/v1/threads/acme:ana", `{"metadata":{"user":"ana"}}`, root...)
			for i := range others {
				id := fmt.Sprint("acme:", i)
				h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%[1]q}`, id), root...)
				h.must(200, "PATCH", "/v1/threads/"+id, `{"metadata":{"user":"ana"}}`, root...)
			}
			search := func(filter string, credential []string) httpResponse {
				return h.must(200, "GET", "/v1/search?q=hi&"+filter, "", credential...)
			}
			h.has(search("metadata.user=ana", root), "hits.#.runId", `["acme:own","acme:pro","acme:plain"]`, "scannedRuns", fmt.Sprint(3+others))
			h.has(search("metadata.user=ana&metadata.plan=pro", root), "hits.#.runId", `["acme:pro"]`)
			h.has(search("metadata.user=bob", root), "hits.#.runId", `["acme:bob"]`)
			h.has(search("metadata.user=ana&threadId=acme:other", root), "hits.#.runId", `["acme:own"]`)
			cursor := search("metadata.user=ana&limit=2", root).json(t, "cursor").(string)
			h.has(search("metadata.user=ana&cursor="+cursor, root), "hits.#.runId", `["acme:plain"]`)

			// The reader of one run learns nothing about its thread.
			ofRun := bearer(ticketOf(t, key, `[{"may":["read"],"run":"acme:pro"}]`))
			h.has(search("metadata.plan=pro", ofRun), "hits.#.runId", `["acme:pro"]`)
			h.has(search("metadata.user=ana", ofRun), "hits", `[]`, "scannedRuns", "0")
		})
	}
}
