package apitest

import (
	"testing"
	"time"

	"github.com/runlog/runlog/event/accesskey"
)

func TestListOfStreams(t *testing.T) {
	t.Parallel()
	h, root := start(t), accesskey.New()
	put := func(name string, headers ...string) { h.must(201, "PUT", "/v1/stream/"+name, "", headers...) }
	for _, name := range []string{"a:1", "a:2", "a:3", "a:5", "b:1", "c:1"} {
		put(name)
	}
	h.node.elapse(0) // these streams are on the disk, and the following changes only in memory
	put("a:4", "Stream-Forked-From", "/v1/stream/a:5")
	for _, name := range []string{"a:1", "a:2", "a:5"} {
		h.must(204, "DELETE", "/v1/stream/"+name, "")
	}
	put("a:2")
	put("a:0", "Stream-TTL", "1")
	h.node.skip(time.Minute)
	h.enqueue("a:run", "a:t", "")

	h.has(h.get("/v1/streams?prefix=a:&limit=2"), "streams.#.name", `["a:2","a:3"]`, "nextCursor", `"a:3"`)
	h.has(h.get("/v1/streams?prefix=a:&limit=2&cursor=a:3"), "streams.#.name", `["a:4","a:5"]`, "streams.1.gone", "true", "nextCursor", "")

	h = serve(t, h.node, secured(root))
	ticket := "Bearer " + ticketOf(t, root, `[{"may":["read"],"prefix":"b:"},{"may":["read"],"prefix":"c:"}]`)
	h.has(h.get("/v1/streams?limit=1", "Authorization", ticket), "streams.#.name", `["b:1"]`, "nextCursor", `"b:1"`)
	h.has(h.get("/v1/streams?prefix=a:", "Authorization", ticket), "streams", "[]")
}
