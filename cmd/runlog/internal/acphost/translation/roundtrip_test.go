package translation

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/tier"
)

// texts are examples of an agent's output: halves of a surrogate pair, numbers that a float cannot represent,
// and an empty text.
var texts = []string{`"Hi"`, `""`, `"\ud83d"`, `"\ude00"`, `"a\nb <&> \u2028"`, `"{\"n\":12345678901234567890}"`}

// anUpdate draws an update as agents send it, with unknown fields.
func anUpdate(t *rapid.T) json.RawMessage {
	id := fmt.Sprintf("call_%d", rapid.IntRange(0, 3).Draw(t, "call"))
	pick := func(name string, from ...string) string { return rapid.SampledFrom(from).Draw(t, name) }
	said := pick("text", texts...)
	status := pick("status", `"pending"`, `"in_progress"`, `"completed"`, `"failed"`)
	input := pick("input", `{}`, `{"command":"ls","n":12345678901234567890}`, `null`)
	return json.RawMessage(pick("update",
		`{"sessionUpdate":"agent_message_chunk","content":{"type":"text","text":`+said+`}}`,
		`{"sessionUpdate":"agent_message_chunk","messageId":"`+id+`","content":{"type":"text","text":`+said+`}}`,
		`{"sessionUpdate":"agent_message_chunk","content":{"type":"text","text":`+said+`,"annotations":{"audience":["user"]}}}`,
		`{"sessionUpdate":"agent_message_chunk","content":{"type":"image","mimeType":"image/png","data":"AAAA"}}`,
		`{"sessionUpdate":"agent_thought_chunk","content":{"type":"text","text":`+said+`}}`,
		`{"sessionUpdate":"user_message_chunk","content":{"type":"text","text":`+said+`}}`,
		`{"sessionUpdate":"tool_call","toolCallId":"`+id+`","title":"ls","kind":"execute","status":`+status+`,"rawInput":`+input+`}`,
		`{"sessionUpdate":"tool_call_update","toolCallId":"`+id+`","status":`+status+`,"rawInput":`+input+`,"rawOutput":`+said+`}`,
		`{"sessionUpdate":"tool_call_update","toolCallId":"`+id+`","status":`+status+`,"content":[{"type":"content","content":{"type":"text","text":`+said+`}}]}`,
		`{"sessionUpdate":"tool_call_update","toolCallId":"`+id+`","content":[{"type":"diff","path":"/a","oldText":null,"newText":"b"}]}`,
		`{"sessionUpdate":"plan","entries":[{"content":"look","priority":"high","status":"pending"}]}`,
		`{"sessionUpdate":"tool_call_update","toolCallId":"`+id+`","title":`+said+`,"_meta":{"terminal_output_delta":{"data":`+said+`}}}`,
		`{"sessionUpdate":"plan","entries":[],"_meta":{"a":1}}`,
		`{"sessionUpdate":"usage_update","used":1,"size":2}`,
		`{"sessionUpdate":"something_new","x":[1,2]}`,
		`{"sessionUpdate":7}`,
	))
}

// An ACP client gets exactly the agent's updates, each one once. The events are a valid strict run.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		log := newRun(t, "r")
		epoch := event.Epoch(rapid.IntRange(1, 2).Draw(t, "epoch"))
		s, r := NewScribe("r", epoch), NewReader("t", "c", nil)
		log.append(t, event.Event{Raw: json.RawMessage(`{"type":"RUN_STARTED","input":` + string(PromptInput("t", "r", Request{Connection: "c", ID: json.RawMessage("1")})) + `}`)})
		var sent []json.RawMessage
		for range rapid.IntRange(0, 30).Draw(t, "updates") {
			u := anUpdate(t)
			events := s.Update(u)
			log.append(t, events...)
			if text(fieldsOf(u)["sessionUpdate"]) != "user_message_chunk" {
				sent = append(sent, u)
			} else if len(events) > 0 {
				t.Fatalf("%s is written", u)
			}
		}
		switch reason := rapid.SampledFrom([]string{"end_turn", "cancelled", "error"}).Draw(t, "end"); reason {
		case "error":
			log.append(t, s.Fail("agent_failed", &jsonrpc.Error{Code: -32000, Message: "no"})...)
		default:
			log.append(t, s.Finish("t", object("stopReason", reason))...)
		}

		var messages []json.RawMessage
		for _, e := range log.events {
			if m := r.Message(e.Raw); m != nil {
				messages = append(messages, m)
			}
		}
		for i, u := range sent {
			if i >= len(messages) {
				t.Fatalf("%s is missing", u)
			}
			got := fieldsOf(fieldsOf(messages[i])["params"])["update"]
			if id := text(fieldsOf(u)["toolCallId"]); epoch > 1 && id != "" {
				u = withField(u, "toolCallId", encode(id+"~2"))
			}
			if !sameJSON(got, u) {
				t.Fatalf("update %d is %s, was %s", i, got, u)
			}
		}
		for _, m := range messages[len(sent) : len(messages)-1] { // the interrupted calls
			if u := fieldsOf(fieldsOf(m)["params"])["update"]; text(fieldsOf(u)["status"]) != "failed" {
				t.Fatalf("%s is told, and was never sent", u)
			}
		}
		if last := messages[len(messages)-1]; string(fieldsOf(last)["id"]) != "1" || len(fieldsOf(last)["result"])+len(fieldsOf(last)["error"]) == 0 {
			t.Fatalf("the response is %s", last)
		}
	})
}

// run is a log that checks the grammar as the cluster does.
type run struct {
	walk   *grammar.Walk
	used   map[grammar.IDHash]bool
	events []event.Event
}

func newRun(t interface{ Helper() }, id event.RunID) *run {
	t.Helper()
	r := &run{used: map[grammar.IDHash]bool{}}
	r.walk = grammar.NewWalk(grammar.Progress{}, grammar.Rules{Strict: true, Reuse: true, Run: id, Thread: "t", Used: func(h grammar.IDHash) bool { return r.used[h] }})
	return r
}

func (r *run) append(t interface {
	Fatalf(string, ...any)
	Helper()
}, events ...event.Event) {
	t.Helper()
	for _, e := range events {
		parsed, err := event.ParseEvent(e.Raw)
		if err != nil {
			t.Fatalf("%s: %v", e.Raw, err)
		}
		if reason := r.walk.Take(&parsed.Header); reason != "" {
			t.Fatalf("%s: %s", e.Raw, reason)
		}
		for _, h := range r.walk.Added {
			r.used[h] = true
		}
		r.events = append(r.events, parsed)
	}
}

// sameJSON compares values without the order of fields. Half of a surrogate pair is equal only to itself.
func sameJSON(a, b json.RawMessage) bool {
	if string(a) == string(b) {
		return true
	}
	x, y := fieldsOf(a), fieldsOf(b)
	if x == nil || y == nil || len(x) != len(y) {
		return false
	}
	for name := range x {
		if !sameJSON(x[name], y[name]) {
			return false
		}
	}
	return true
}

func TestContinue(t *testing.T) {
	first := NewScribe("r", 2)
	first.Update(json.RawMessage(`{"sessionUpdate":"tool_call","toolCallId":"c","title":"rm","status":"pending"}`))
	raised := first.RaiseInterrupt("t", "q", json.RawMessage(`{"sessionId":"s","toolCall":{"toolCallId":"c","rawInput":{"path":"/a"}},"options":[{"optionId":"yes","name":"Yes","kind":"allow_once"}]}`))
	if got := string(raised[0].Raw); got != `{"type":"TOOL_CALL_ARGS","toolCallId":"c~2","delta":"{\"path\":\"/a\"}"}` {
		t.Errorf("the question closes the call with %s", got)
	}
	var end struct {
		Outcome struct {
			Interrupts []struct {
				Message, ToolCallID string
				Metadata            struct {
					ACP struct{ ToolCall struct{ ToolCallID string } }
				}
			}
		}
	}
	if err := json.Unmarshal(raised[len(raised)-1].Raw, &end); err != nil {
		t.Fatal(err)
	}
	if q := end.Outcome.Interrupts[0]; q.Message != "rm" || q.ToolCallID != "c~2" || q.Metadata.ACP.ToolCall.ToolCallID != "c~2" {
		t.Errorf("the question is %+v", q)
	}
	next := first.Continue("r2", 1)
	result := next.Update(json.RawMessage(`{"sessionUpdate":"tool_call_update","toolCallId":"c","status":"completed","rawOutput":"gone"}`))
	if len(result) != 1 || text(fieldsOf(result[0].Raw)["toolCallId"]) != "c~2" || text(fieldsOf(result[0].Raw)["type"]) != "TOOL_CALL_RESULT" {
		t.Errorf("the result after the answer is %s", result[0].Raw)
	}
}

func TestPermissionResponse(t *testing.T) {
	request := json.RawMessage(`{"toolCall":{"title":"rm"},"options":[{"optionId":"ever","name":"Always","kind":"allow_always"},{"optionId":"yes","name":"Yes","kind":"allow_once"},{"optionId":"no","name":"No","kind":"reject_once"}]}`)
	selected := func(id string) string { return `{"outcome":{"outcome":"selected","optionId":"` + id + `"}}` }
	for _, c := range []struct{ status, payload, want string }{
		{"resolved", selected("yes"), selected("yes")},
		{"resolved", `{"optionId":"ever"}`, selected("ever")},
		{"resolved", `{"approved":true}`, selected("yes")},
		{"resolved", `{"approved":false}`, selected("no")},
		{"cancelled", ``, `{"outcome":{"outcome":"cancelled"}}`},
		{"resolved", `{"outcome":{"outcome":"cancelled"}}`, `{"outcome":{"outcome":"cancelled"}}`},
		{"resolved", selected("other"), ``},
		{"resolved", `{"outcome":"yes"}`, ``},
		{"resolved", `{"optionId":"other"}`, ``},
		{"resolved", `"yes"`, ``},
		{"resolved", ``, ``},
	} {
		got, err := PermissionResponse(c.status, json.RawMessage(c.payload), request)
		if string(got) != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s %s: %s, %v; want %s", c.status, c.payload, got, err, c.want)
		}
	}
	var table []struct {
		Payload      json.RawMessage
		Means        string
		FitsApproval bool
	}
	if raw, err := os.ReadFile("../../../../../test/answers.json"); err != nil || json.Unmarshal(raw, &table) != nil {
		t.Fatalf("the table of answers cannot be read: %v", err)
	}
	for _, row := range table {
		got, err := PermissionResponse("resolved", row.Payload, request)
		if allows := err == nil && string(got) != selected("no"); allows != (row.Means == "yes" && row.FitsApproval) {
			t.Errorf("%s: %s, %v", row.Payload, got, err)
		}
	}
}

func TestPrompt(t *testing.T) {
	for _, c := range []struct{ input, want string }{
		{`{"messages":[{"role":"user","content":"old"},{"role":"assistant","content":"yes"},{"role":"user","content":"new"},{"role":"user","content":"er"}]}`,
			`[{"type":"text","text":"new"},{"type":"text","text":"er"}]`},
		{`{"messages":[{"role":"user","content":[{"type":"text","text":"see"},{"type":"image","source":{"type":"data","value":"AA","mimeType":"image/png"}},{"type":"binary","mimeType":"audio/wav","data":"BB"},{"type":"document","source":{"type":"url","value":"http://a/b"}}]}]}`,
			`[{"type":"text","text":"see"},{"type":"image","mimeType":"image/png","data":"AA"},{"type":"audio","mimeType":"audio/wav","data":"BB"},{"type":"resource_link","name":"document","uri":"http://a/b"}]`},
		{`{"messages":[{"role":"user","content":"text"}],"forwardedProps":{"acp":{"connection":"c","id":1,"prompt":[{"type":"x"}]}}}`, `[{"type":"x"}]`},
		{`{}`, `[]`},
	} {
		in, err := InputOf(json.RawMessage(`{"input":` + c.input + `}`))
		if got := string(in.Prompt()); err != nil || got != c.want {
			t.Errorf("%s: %s, %v; want %s", c.input, got, err, c.want)
		}
	}
}

func TestError(t *testing.T) {
	r := NewReader("t", "c", &Request{Connection: "c", ID: json.RawMessage(`"x"`)})
	for _, c := range []struct{ event, want string }{
		{`{"type":"RUN_ERROR","message":"gone","code":"host_lost"}`, `{"jsonrpc":"2.0","id":"x","error":{"code":-32603,"message":"gone (host_lost)","data":{"code":"host_lost"}}}`},
		{`{"type":"RUN_ERROR","message":"log in","code":"agent_failed","rawEvent":{"code":-32000,"message":"log in","data":{"a":1}}}`,
			`{"jsonrpc":"2.0","id":"x","error":{"code":-32000,"message":"log in (agent_failed)","data":{"code":"agent_failed","data":{"a":1}}}}`},
		{`{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`, `{"jsonrpc":"2.0","id":"x","result":{"stopReason":"cancelled"}}`},
	} {
		if got := string(r.Message([]byte(c.event))); got != c.want {
			t.Errorf("%s\n%s, want\n%s", c.event, got, c.want)
		}
	}
	if got := NewReader("t", "other", nil).Message([]byte(`{"type":"RUN_ERROR","message":"gone"}`)); got != nil {
		t.Errorf("another client is told %s", got)
	}
}

func TestFit(t *testing.T) {
	tier.Long(t)
	long := make([]byte, event.MaxBatchBytes)
	for i := range long {
		long[i] = "ab\n"[i%3]
	}
	log := newRun(t, "r")
	log.append(t, event.Event{Raw: json.RawMessage(`{"type":"RUN_STARTED"}`)})
	s := NewScribe("r", 1)
	for _, u := range []json.RawMessage{
		object("sessionUpdate", "agent_message_chunk", "content", object("type", "text", "text", string(long))),
		object("sessionUpdate", "tool_call", "toolCallId", "c", "title", "t", "content", object("a", string(long), "b", string(long))),
		object("sessionUpdate", "tool_call_update", "toolCallId", "c", "status", "completed", "rawOutput", string(long[:700_000])),
		object("sessionUpdate", "other", "many", make([]string, event.MaxBatchBytes)),
	} {
		for _, e := range s.Update(u) {
			e = Fit(e, SmallEvent)
			if len(e.Raw) > event.MaxBatchBytes {
				t.Errorf("%.50s has %d bytes", e.Raw, len(e.Raw))
			}
			log.append(t, e)
		}
	}
	result := NewReader("t", "c", nil).Message(log.events[len(log.events)-2].Raw)
	if u := fieldsOf(fieldsOf(fieldsOf(result)["params"])["update"]); text(u["status"]) != "completed" || len(text(u["rawOutput"])) != 700_000 {
		t.Errorf("a large result is told as %.200s", result)
	}
	prompt := promptForLog(encode([]json.RawMessage{TextBlock(string(long)), object("type", "image", "data", string(long)), TextBlock("end")}), 100_000)
	var blocks []struct{ Type, Text string }
	if err := json.Unmarshal(prompt, &blocks); err != nil || len(prompt) > 100_000 || len(blocks) != 3 || len(blocks[0].Text) < 10_000 || blocks[2].Text != "end" {
		t.Errorf("a large prompt has %d bytes in the log: %.100s, %v", len(prompt), prompt, err)
	}
}

// The translation accepts everything that an agent sends or a log contains.
func FuzzTranslation(f *testing.F) {
	f.Add([]byte(`{"sessionUpdate":"tool_call","toolCallId":"c","rawInput":[]}`))
	f.Add([]byte(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","metadata":{"acp":7}}]}}`))
	f.Add([]byte(`{"messages":[{"role":"user","content":[{"type":"binary"}]}],"resume":[{}]}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if !json.Valid(raw) {
			return
		}
		s := NewScribe("r", 2)
		s.Recall(raw)
		for _, e := range append(append(s.Update(raw), s.Update(raw)...), s.RaiseInterrupt("t", "q", raw)...) {
			if !json.Valid(Fit(e, SmallEvent).Raw) {
				t.Fatalf("%s is not JSON", e.Raw)
			}
		}
		r := NewReader("t", "c", &Request{Connection: "c", ID: json.RawMessage("1")})
		if m := r.Message(raw); m != nil && !json.Valid(m) {
			t.Fatalf("%s is not JSON", m)
		}
		in, _ := InputOf(object("input", json.RawMessage(raw)))
		if !json.Valid(in.Prompt()) {
			t.Fatal("the prompt is not JSON")
		}
		_, _ = PermissionResponse("resolved", raw, raw)
	})
}
