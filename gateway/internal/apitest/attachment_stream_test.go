package apitest

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

// Replays and streams accept attachments too.
func TestAttachmentsInStreams(t *testing.T) {
	tier.Large(t)
	h := start(t)
	withPhoto, _ := photoEvent()
	h.must(200, "POST", "/v1/runs/again/replay", startIn("again")+"\n"+withPhoto)
	h.must(201, "PUT", "/v1/stream/runs%2Fs", "["+started()+","+withPhoto+"]", asJSON...)
	for _, run := range []string{"again", "s"} {
		s := h.sse("/v1/runs/" + run + "/events")
		s.event()
		if f := s.event(); f.data != withPhoto {
			t.Errorf("%s: an event of %d bytes", run, len(f.data))
		}
	}
	h.must(201, "PUT", "/v1/stream/files", "["+withPhoto+"]", asJSON...)
	if r := h.must(200, "GET", "/v1/stream/files?offset=-1", ""); string(r.body) != "["+withPhoto+"]" {
		t.Errorf("stream: %d bytes", len(r.body))
	}
	if data, c := h.open("/v1/stream/files?offset=-1&live=sse").pair(); data != "["+withPhoto+"]" || !c.UpToDate {
		t.Errorf("live stream: %d bytes, %+v", len(data), c)
	}
}
