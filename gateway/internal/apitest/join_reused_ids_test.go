package apitest

import (
	"fmt"
	"strings"
	"testing"
)

// weather returns a turn of an agent whose provider uses the same call ids in every turn. The turn waits for
// the tool's result.
func weather(thread, city string) []string {
	return []string{
		startIn(thread), `{"type":"TOOL_CALL_START","toolCallId":"get_weather:0","toolCallName":"get_weather"}`,
		fmt.Sprintf(`{"type":"TOOL_CALL_ARGS","toolCallId":"get_weather:0","delta":"%s"}`, city), `{"type":"TOOL_CALL_END","toolCallId":"get_weather:0"}`,
	}
}

func degrees(n string) string {
	return `{"type":"TOOL_CALL_RESULT","toolCallId":"get_weather:0","messageId":"result","content":"` + n + `"}`
}

// If several runs of a thread use the same ids, a client that joins gets a unique id for each call: in the
// snapshot, in later events, after a broken connection, and in open interrupts. The events in the log do not
// change.
func TestJoinWithReusedIDs(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("denver", append(weather("t", "Denver"), degrees("12"), finished())...)
	moab := weather("t", "Moab")
	h.append("moab", moab...)

	const second = `"get_weather:0--r2"`
	s := h.sse("/v1/runs/moab/events?join=snapshot")
	snapshot := ""
	for f := s.event(); f.id == ""; f = s.event() {
		if snapshot += f.data + "\n"; strings.Contains(f.data, "MESSAGES_SNAPSHOT") {
			break
		}
	}
	if strings.Count(snapshot, `"id":"get_weather:0","type"`) != 1 || strings.Count(snapshot, `"id":`+second+`,"type"`) != 1 {
		t.Errorf("snapshot:\n%s", snapshot)
	}
	h.append("moab", degrees("30"))
	if f := s.event(); f.id != "4" || !strings.Contains(f.data, `"toolCallId":`+second) || !strings.Contains(f.data, `"messageId":"result--r2"`) {
		t.Errorf("live: %+v", f)
	}
	s.close()
	s = h.sse("/v1/runs/moab/events?join=snapshot", "Last-Event-ID", "3")
	if f := s.event(); f.id != "4" || !strings.Contains(f.data, second) {
		t.Errorf("after a broken connection: %+v", f)
	}
	s.close()
	s = h.sse("/v1/runs/moab/events")
	for i, want := range append(moab, degrees("30")) {
		if f := s.event(); i > 0 && f.data != want {
			t.Errorf("event %d is %s, was %s", i, f.data, want)
		}
	}
	s.close()

	h.append("moab", `{"type":"RUN_FINISHED","outcome":{"type":"success"}}`)
	h.append("ask", append(weather("t", "Paris"),
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"tool_call","toolCallId":"get_weather:0"}]}}`)...)
	const third = `"toolCallId":"get_weather:0--r3"`
	if got := string(h.get("/v1/threads/t").body); !strings.Contains(got, third) {
		t.Errorf("the interrupt names another call: %s", got)
	}
	s = h.connect("t", "")
	if s.types(2) != "RUN_STARTED MESSAGES_SNAPSHOT" {
		t.Error("no snapshot")
	}
	if f := s.event(); !strings.Contains(f.data, third) {
		t.Errorf("what waits for an answer names another call: %s", f.data)
	}
	s.end()

	// The decision can use the call's id from the transcript or from the producer.
	h.append("answer", startIn("t"), strings.Replace(degrees("18"), "get_weather:0", "get_weather:0--r3", 1), finished())
	got := fmt.Sprint(h.get("/v1/threads/t/envelope?format=text").json(t, "text"))
	for _, pair := range []string{"Denver\n[result of get_weather:0]\n12\n", "Moab\n[result of get_weather:0--r2]\n30\n", "Paris"} {
		if !strings.Contains(got, pair) && !strings.Contains(strings.NewReplacer(`{"incomplete":"`, "", `"}`, "").Replace(got), pair) {
			t.Errorf("no %q in\n%s", pair, got)
		}
	}
	if !strings.Contains(got, "[result of get_weather:0--r3]\n18\n") {
		t.Errorf("the answer is missing:\n%s", got)
	}
}
