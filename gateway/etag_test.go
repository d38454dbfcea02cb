package gateway

import (
	"strings"
	"testing"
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
