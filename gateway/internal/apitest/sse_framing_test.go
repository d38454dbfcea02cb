package apitest

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/gateway"
)

// The readers of one run share its encoded events, but each gets the framing that it needs.
func TestOnlyHTTPXSSEGetsNoEmptyBlocks(t *testing.T) {
	t.Parallel()
	clients := []struct {
		userAgent, cacheControl string
		endOfBlock              string
	}{
		{"node", "", "\n"},
		{"node", "no-store", "\n"},
		{"python-httpx/0.28.1", "", "\n"},
		{"python-httpx/0.28.1", "no-cache", "\n"},
		{"python-httpx/0.28.1", "no-store", ""},
		{"python-httpx2/2.18.4", "", "\n"},
		{"python-httpx2/2.18.4", "no-store", ""},
		{"python-httpx-other/1.0", "no-store", "\n"},
	}
	for _, route := range []string{
		"GET /v1/runs/r/events", "GET /v1/runs/r/events?envelope=true", "GET /v1/runs/r/events?join=snapshot",
		"GET /v1/threads/r/events", "POST /v1/threads/r/connect", "GET /v1/changes?from=0", "GET /v1/stream/runs/r?offset=-1&live=sse",
	} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			h := start(t, func(c *gateway.Config) { c.Heartbeat = time.Millisecond })
			h.run("r")
			for _, client := range clients {
				text := h.untilHeartbeats(route, http.Header{
					"Accept": {"text/event-stream"}, "User-Agent": {client.userAgent}, "Cache-Control": {client.cacheControl},
				})
				retry, heartbeat := "retry: 1000\n"+client.endOfBlock, ":\n"+client.endOfBlock
				if strings.Contains(route, "/v1/stream/") {
					retry = ""
				}
				events, hasRetry := strings.CutPrefix(text, retry)
				if !hasRetry || events[0] == '\n' || !strings.HasSuffix(events, "\n"+heartbeat+heartbeat+":\n") {
					t.Errorf("%+v got %q", client, text)
				}
			}
		})
	}
}

// untilHeartbeats returns a stream up to the line of its third heartbeat after an event.
func (h *harness) untilHeartbeats(route string, header http.Header) (text string) {
	h.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(h.t.Context(), method, h.srv.URL+path, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header = header
	resp, err := h.http.Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewReader(resp.Body)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			h.t.Fatalf("%v after %q", err, text)
		}
		text += line
		if last := strings.LastIndex(text, "data:"); last >= 0 && strings.Count(text[last:], ":\n") == 3 {
			return text
		}
	}
}
