package cli

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/sample"
	"github.com/runlog/runlog/event"
)

func screenOf(events ...string) string {
	var b strings.Builder
	s := NewScreen(&b)
	for i, e := range events {
		s.Show(event.Record{Offset: event.Offset(i), Raw: []byte(e)})
	}
	s.Finish()
	return b.String()
}

// TestScreen: the output for common events is correct.
func TestScreen(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		events []string
		want   string
	}{
		"text": {[]string{
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"Hel"}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"lo\nthere"}`,
		}, "assistant: Hello\n  there\n"},
		"withdrawals": {[]string{
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"Hel"}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"n","delta":"Goo"}`,
			`{"type":"TOOL_CALL_START","toolCallId":"a","toolCallName":"f"}`,
			`{"type":"TEXT_MESSAGE_END","messageId":"n","metadata":{"runlog.withdrawn":true}}`,
			`{"type":"TEXT_MESSAGE_END","messageId":"m","metadata":{"runlog.withdrawn":true}}`,
			`{"type":"TOOL_CALL_END","toolCallId":"a","metadata":{"runlog.withdrawn":true}}`,
			`{"type":"RAW","source":"runlog.record","event":null}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"Hi"}`,
			`{"type":"TOOL_CALL_RESULT","toolCallId":"a","messageId":"r","content":"interrupted"}`,
		}, "assistant: Hel\nassistant: Goo\n↺ the text above was withdrawn\n↺ the text of message m was withdrawn\nassistant: Hi\n"},
		"waits and taken messages": {[]string{
			`{"type":"CUSTOM","name":"runlog.waiting","value":{"for":"message"}}`,
			`{"type":"TEXT_MESSAGE_START","messageId":"u","role":"user"}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"u","delta":"Stop"}`,
			`{"type":"TEXT_MESSAGE_END","messageId":"u"}`,
			`{"type":"CUSTOM","name":"runlog.taken","value":{"runId":"a","messages":[{"id":"u","role":"user","content":"Stop"}]}}`,
			`{"type":"CUSTOM","name":"runlog.taken","value":{"runId":"b","messages":[{"id":"v","role":"user","content":[{"type":"text","text":"Look"}]}]}}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"OK"}`,
			`{"type":"CUSTOM","name":"runlog.waiting","value":{"for":"calls"}}`,
			`{"type":"CUSTOM","name":"other","value":{"for":"calls"}}`,
		}, "… waits for a message\nuser: Stop\nuser: Look\nassistant: OK\n… waits for its children\n"},
		"split surrogate pair": {[]string{
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"x\ud83d"}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"n","delta":"y"}`,
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ude80 z"}`,
		}, "assistant: x\nassistant: y\nassistant: 🚀 z\n"},
		"no half of a pair": {[]string{
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\\ud83d"}`,
		}, "assistant: \\ud83d\n"},
		"interleaved calls": {[]string{
			`{"type":"TOOL_CALL_START","toolCallId":"a","toolCallName":"f"}`,
			`{"type":"TOOL_CALL_START","toolCallId":"b","toolCallName":"g"}`,
			`{"type":"TOOL_CALL_ARGS","toolCallId":"a","delta":"{\"x\":"}`,
			`{"type":"TOOL_CALL_ARGS","toolCallId":"b","delta":"{}"}`,
			`{"type":"TOOL_CALL_ARGS","toolCallId":"a","delta":"1}"}`,
			`{"type":"TOOL_CALL_END","toolCallId":"b"}`,
			`{"type":"TOOL_CALL_END","toolCallId":"a"}`,
			`{"type":"TOOL_CALL_RESULT","toolCallId":"a","messageId":"r","content":"done"}`,
		}, "→ g({})\n→ f({\"x\":1})\n← f: done\n"},
		"escapes": {[]string{
			`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\u001b[2J"}`,
			`{"type":"RUN_ERROR","message":"a\nb\u001b","code":"c"}`,
		}, "assistant: ␛[2J\n✗ a␊b␛ (c)\n"},
		"interrupt": {[]string{`{"type":"RUN_FINISHED","outcome":{"type":"interrupt"}}`}, "✓ finished (interrupt)\n"},
		"unknown":   {[]string{`{"type":"SOMETHING_NEW"}`, `not json`}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := screenOf(c.events...); got != c.want {
				t.Errorf("%q\nwant %q", got, c.want)
			}
		})
	}
}

// TestScreenSample: the difficult parts of the sample are printed correctly.
func TestScreenSample(t *testing.T) {
	t.Parallel()
	var lines []string
	for _, e := range sample.Events() {
		lines = append(lines, string(e.Raw))
	}
	got := screenOf(lines...)
	for _, want := range []string{"without any deploy 🚀 Ping me", `fetch_trace({"traceId":12345678901234567890})`, "✓ finished"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}
