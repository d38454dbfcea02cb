package apitest

import (
	"strconv"
	"strings"
	"testing"
)

func TestJoin(t *testing.T) {
	t.Parallel()
	h := start(t)
	text := func(typ, rest string) string {
		return `{"type":"TEXT_MESSAGE_` + typ + `","messageId":"m"` + rest + `}`
	}
	h.run("r", `{"type":"STATE_SNAPSHOT","snapshot":{"a":1}}`, text("START", ""), text("CONTENT", `,"delta":"Hel"`))
	s := h.sse("/v1/runs/r/events?join=snapshot&scope=run")
	for _, want := range []string{"RUN_STARTED", "STATE_SNAPSHOT", "MESSAGES_SNAPSHOT", "TEXT_MESSAGE_START"} {
		f := s.event()
		if !strings.Contains(f.data, `"type":"`+want+`"`) || f.id != "" {
			t.Errorf("want %s, got %+v", want, f)
		}
		if want == "MESSAGES_SNAPSHOT" && !strings.Contains(f.data, "Hel") {
			t.Errorf("snapshot %s", f.data)
		}
	}
	h.append("r", text("CONTENT", `,"delta":"lo"`), text("END", ""), finished())
	for id := 4; id <= 6; id++ {
		if f := s.event(); f.id != strconv.Itoa(id) {
			t.Errorf("live: %+v", f)
		}
	}
	s.end()
	// A client joins an ended run before its end. A client that resumes does not get the snapshot again.
	s = h.sse("/v1/runs/r/events?join=snapshot")
	var ids []string
	for range 4 {
		ids = append(ids, s.event().id)
	}
	s.end()
	if strings.Join(ids, ",") != ",,,6" {
		t.Errorf("joined an ended run with ids %q", ids)
	}
	s = h.sse("/v1/runs/r/events?join=snapshot", "Last-Event-ID", "5")
	if f := s.event(); f.id != "6" {
		t.Errorf("resumed: %+v", f)
	}
	s.end()
	h.must(204, "GET", "/v1/runs/r/events?join=snapshot", "", "Accept", "text/event-stream", "Last-Event-ID", "6")
	// A client joins a run without events at its start.
	h.must(201, "POST", "/v1/runs", `{"runId":"empty","started":false}`)
	s = h.sse("/v1/runs/empty/events?join=snapshot")
	h.append("empty", started())
	if f := s.event(); f.id != "0" {
		t.Errorf("joined an empty run: %+v", f)
	}
}

// The published client keeps its own order of the messages that it has. So it must drop them if a snapshot changes their order.
func TestJoinedClientsGetTheOrderOfASnapshot(t *testing.T) {
	t.Parallel()
	h := start(t)
	const user, reply = `{"id":"u","role":"user","content":"Q"}`, `{"id":"a","role":"assistant","content":"A"}`
	const reasoning = `{"id":"r","role":"reasoning","content":"hm"}`
	snapshot := `{"type":"MESSAGES_SNAPSHOT","messages":[` + user + "," + reply + `],"timestamp":1}`
	h.run("r", `{"type":"REASONING_MESSAGE_CHUNK","messageId":"r","delta":"hm"}`, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"a","delta":"A"}`)
	s := h.sse("/v1/runs/r/events?join=snapshot")
	s.event() // RUN_STARTED
	s.event() // the messages so far
	s.event() // the open chunk stream
	h.append("r", snapshot, snapshot)
	for _, want := range []frame{
		{data: `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"u","role":"reasoning","content":""}]}`},
		{id: "3", data: `{"type":"MESSAGES_SNAPSHOT","timestamp":1,"messages":[` + user + "," + reasoning + "," + reply + `]}`},
		{id: "4", data: snapshot},
	} {
		if got := s.event(); got.id != want.id || got.data != want.data {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
