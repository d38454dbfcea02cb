package apitest

import (
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/runlog/runlog/gateway"
)

// A client that accepts compressed responses gets each event of a stream at once and in order, however it asks for the
// stream.
func TestStreamsPassTheCompressor(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("r", startIn("t"))
	for _, c := range [][2]string{
		{"/v1/runs/r/events", "Text/Event-Stream"},
		{"/v1/runs/r/events", "Application/X-NDJSON"},
		{"/v1/changes", "TEXT/EVENT-STREAM"},
		{"/v1/threads/t/events", "*/*"}, // this route has no other form
		{"/v1/stream/runs/r?offset=-1&live=%73se", "*/*"},
	} {
		s := h.open(c[0], "Accept", c[1], "Accept-Encoding", "gzip")
		for line := ""; !strings.Contains(line, `"threadId":"t"`); {
			var err error
			if line, err = s.r.ReadString('\n'); err != nil {
				t.Fatalf("%s as %s: %v", c[0], c[1], err)
			}
		}
		s.close()
	}
	h.awaitWatchers("r", 0)
	open := func(path string) *stream {
		return h.open(path, "Accept", "Text/Event-Stream", "Accept-Encoding", "gzip")
	}
	all := h.receivers("r", open, open)
	h.append("r", custom(2), finished())
	for _, s := range all {
		for at := range 4 {
			if f := s.event(); f.id != strconv.Itoa(at) {
				t.Fatalf("id %s, want %d", f.id, at)
			}
		}
		s.end()
	}
}

// Media types, codings, parameters, schemes and host names mean the same in upper and lower case.
func TestHeaderValuesIgnoreCase(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", eventPath, list(started(), finished()), "Content-Type", "Application/JSON", "Content-Encoding", "Identity")
	h.problem(415, "unsupported_media_type", "POST", eventPath, custom(1), "Content-Encoding", "identity", "Content-Encoding", "gzip")
	h.must(200, "GET", "/v1/runs", "", "Host", "Host.Docker.Internal:4437")
	if r := h.get(eventPath, "Accept", "text/event-stream;Q=0.1, application/json;Q=0.5"); r.header.Get("Content-Type") != "application/json" {
		t.Errorf("the qualities do not count: %v", r.header)
	}
	for accepted, want := range map[string]string{"GZIP": "gzip", "br, GZip;Q=0.5": "gzip", "gzip;Q=0": ""} {
		if got := h.get("/ui", "Accept-Encoding", accepted).header.Get("Content-Encoding"); got != want {
			t.Errorf("the web page for %s has the encoding %q", accepted, got)
		}
	}
	r := h.must(201, "PUT", chat, "", "Stream-Expires-At", "2999-01-01t00:00:00z", "X-Forwarded-Proto", "HTTPS, http", "X-Forwarded-Host", "app.example, inner")
	if got := r.header.Get("Location"); got != "https://app.example"+chat {
		t.Errorf("behind two proxies the stream is at %s", got)
	}
	var origin gateway.Origin
	if err := origin.UnmarshalText([]byte("https://app.example")); err != nil {
		t.Fatal(err)
	}
	req, w := httptest.NewRequest("GET", "/v1/runs", nil), httptest.NewRecorder()
	req.Header.Set("Origin", "HTTPS://App.Example")
	if gateway.NewSecureServer(h.gw, nil, origin).Handler.ServeHTTP(w, req); w.Code != 200 {
		t.Errorf("an allowed origin: %d %s", w.Code, w.Body)
	}
}
