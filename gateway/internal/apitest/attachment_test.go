package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/tier"
)

// photoEvent returns an event with an attachment of nearly the largest size.
func photoEvent() (raw, photo string) {
	photo = strings.Repeat("iVBORw0K", 2<<20)[:event.MaxEventBytes-4000]
	return `{"type":"CUSTOM","name":"photo","value":"` + photo + `"}`, photo
}

// An attachment of 12 MB can be appended, read and followed.
func TestAttachments(t *testing.T) {
	tier.Large(t)
	h := start(t)
	withPhoto, photo := photoEvent()
	h.must(200, "POST", "/v1/runs/r/events", "["+startIn("t")+","+withPhoto+","+custom(1)+"]")
	h.must(201, "POST", "/v1/runs", `{"runId":"made","threadId":"u","input":{"messages":[{"id":"u","role":"user","content":"`+photo+`"}]}}`)
	for _, path := range []string{"/v1/runs/r/events", "/v1/runs/made/events"} {
		if body := string(h.must(200, "GET", path, "").body); strings.Count(body, photo) != 1 {
			t.Errorf("%s: %d bytes without the photo", path, len(body))
		}
	}
	for _, path := range []string{"/v1/runs/r/events", "/v1/threads/t/events"} {
		s := h.sse(path)
		s.event()
		if f := s.event(); f.data != withPhoto {
			t.Errorf("%s: an event of %d bytes", path, len(f.data))
		}
		if f := s.event(); f.data != custom(1) {
			t.Errorf("%s: went on with %+v", path, f)
		}
	}
	for _, query := range []string{"?live=false", "?live=false&envelope=true"} {
		lines := strings.Split(string(h.must(200, "GET", "/v1/runs/r/events"+query, "", "Accept", "application/x-ndjson").body), "\n")
		if len(lines) != 4 || !strings.Contains(lines[1], withPhoto) || !strings.Contains(lines[2], custom(1)) {
			t.Errorf("%s: %d lines", query, len(lines))
		}
	}
}

// An append over the limits is rejected as a whole, and the error names the limit.
func TestAttachmentLimits(t *testing.T) {
	tier.Large(t)
	h := start(t)
	h.run("r")
	half := `{"type":"CUSTOM","name":"n","value":"` + strings.Repeat("x", event.MaxBatchBytes*6/10) + `"}`
	h.problem(413, "too_large", "POST", "/v1/runs/r/events", half+half+half)
	h.must(200, "POST", "/v1/runs/r/events", half+half)
	h.problem(422, "invalid_event", "POST", "/v1/runs/r/events", `{"type":"CUSTOM","name":"n","value":"`+strings.Repeat("x", event.MaxEventBytes)+`"}`)
	h.problem(413, "too_large", "POST", "/v1/runs/r/events", strings.Repeat("x", 20<<20))
	h.problem(413, "too_large", "PATCH", "/v1/runs/r", strings.Repeat(" ", 2<<20))
	if tail := h.get("/v1/runs/r").json(t, "tail"); tail != 3.0 {
		t.Errorf("tail %v", tail)
	}
}

// A request that waits for an event counts as a tail.
func TestLongPollsTakeASlot(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.MaxTails = 1 })
	h.run("r")
	s := h.sse("/v1/runs/r/events")
	s.event()
	h.problem(429, "overloaded", "GET", "/v1/runs/r/events?from=1&waitMs=60000", "")
	h.problem(429, "overloaded", "GET", "/v1/changes?from=tail&waitMs=60000", "")
	h.must(200, "GET", "/v1/runs/r/events?waitMs=60000", "") // it need not wait
}
