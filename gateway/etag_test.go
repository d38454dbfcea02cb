package gateway

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// An answer that the client has already is not sent again, no matter which encoding the client got.
func TestHeldAnswersAreNotSentAgain(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r", `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`+strings.Repeat("a", 4096)+`"}`)
	h.must(201, "PUT", chat, `["`+strings.Repeat("b", 4096)+`"]`, asJSON...)
	for _, path := range []string{"/v1/runs/r/transcript", chat + "?offset=-1"} {
		tags := map[string]bool{}
		for _, encoding := range []string{"identity", "gzip", "zstd"} {
			first := h.must(200, "GET", path, "", "Accept-Encoding", encoding)
			tag := first.header.Get("ETag")
			if got := first.header.Get("Content-Encoding"); encoding != "identity" && got != encoding || tags[tag] {
				t.Errorf("%s: asked for %s, got %q with ETag %s", path, encoding, got, tag)
			}
			tags[tag] = true
			for _, sent := range []string{tag, "W/" + tag, `"other", ` + tag} { // proxies make ETags weak
				again := h.must(304, "GET", path, "", "Accept-Encoding", encoding, "If-None-Match", sent)
				if got := again.header.Get("ETag"); !strings.HasSuffix(sent, got) {
					t.Errorf("%s: sent %s, got %s", path, sent, got)
				}
			}
		}
		h.must(200, "GET", path, "", "If-None-Match", `"another"`)
	}
}

// The ETags of a run do not fit a later run with its id and its length, even if the cluster no longer forgets.
func TestETagsOfAForgottenRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	const stream = "/v1/stream/runs/r"
	h.run("r", custom(1), finished())
	tags := map[string]string{}
	for _, path := range []string{"/v1/runs/r/transcript", stream} {
		tags[path] = h.must(200, "GET", path, "").header.Get("ETag")
	}
	for _, c := range []event.Command{
		event.SetRetention{Retention: event.Retention{ForgetAfterMs: new(int64)}}, event.DeleteRun{Run: "r"}, event.ForgetRun{Run: "r"}, event.SetRetention{},
	} {
		h.node.commit(c)
	}
	h.run("r", custom(2), finished())
	for path, tag := range tags {
		if r := h.get(path, "If-None-Match", tag); r.status != 200 {
			t.Errorf("%s: %s", path, r)
		}
	}
	h.problem(412, "precondition_failed", "DELETE", stream, "", "If-Match", tags[stream])
	tag := h.get(stream).header.Get("ETag")
	h.must(204, "DELETE", stream, "", "If-Match", tag)
	h.problem(410, "run_deleted", "DELETE", stream, "", "If-Match", tag)
}
