package prompt

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/projection/internal/chat"
)

// In these messages, LONG stands for a text that does not fit into the envelope.
func TestEnvelopeMessageGroups(t *testing.T) {
	t.Parallel()
	const (
		reply = `{"id":"a","role":"assistant","content":"yes"}`
		call  = `{"id":"m","role":"assistant","toolCalls":[{"id":"c","function":{"name":"f"}}]},`
	)
	for _, c := range []struct {
		name                 string
		format               EnvelopeFormat
		messages, has, lacks string
	}{
		{"an empty message is left out", EnvelopeAGUI, `{"id":"empty","role":"assistant"},` + reply, "yes", "empty"},
		{"a result always has content", EnvelopeAGUI, call + `{"id":"r","role":"tool","toolCallId":"c"}`, `"content":""`, "unanswered"},
		{"a repeated call is left out", EnvelopeText, `{"role":"assistant","toolCalls":[{"id":"call-without-id-2","function":{"name":"f"}},{"function":{"name":"g"}}]}`, "of f]", "of g]"},
		{"an error is cut", EnvelopeText, call + `{"id":"r","role":"tool","toolCallId":"c","error":"LONG end"}`, "[error] xxx", "x end"},
		{"cut arguments lose their signature", EnvelopeAGUI,
			`{"id":"m","role":"assistant","toolCalls":[{"id":"c","encryptedValue":"signed","function":{"arguments":["LONG"]}}]}`, `{\"cut\":`, "signed"},
		{"a text has no reasoning", EnvelopeText, `{"id":"r","role":"reasoning","content":"why","encryptedValue":"e"},` + reply, "yes", "why"},
		{"an older message is not cut to a few words", EnvelopeText,
			`{"id":"u","role":"user","content":"LONG"},{"id":"v","role":"user","content":"` + strings.Repeat("y", 1000) + `"}`, "1 older", "xxx"},
		{"only instructions stay at the start", EnvelopeOpenAI,
			`{"id":"s","role":"system","content":"rules"},{"id":"u","role":"user","content":"hello"},{"id":"v","role":"user","content":"LONG"}`, "rules", "hello"},
	} {
		r := mustEnvelope(t, snapshotOf(strings.ReplaceAll(c.messages, "LONG", strings.Repeat("x", 3000))), 2000, c.format)
		if got := r.Text + string(envelopeJSON(r)); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) {
			t.Errorf("%s: want %s and no %s in %s", c.name, c.has, c.lacks, got)
		}
	}
}

// A frontend can send a waiting call back in a message with another id. A model must not think that it was made twice.
func TestCallInTwoMessagesIsOneCall(t *testing.T) {
	t.Parallel()
	const calls = `"role":"assistant","toolCalls":[{"id":"c","function":{"name":"pay"}}]`
	msgs, _ := chat.ParseMessages([]byte(`[{"id":"a",` + calls + `},{"id":"r","role":"tool","toolCallId":"c","content":"paid"},{"id":"b",` + calls + `}]`))
	var got string
	for _, group := range groupsOf(msgs) {
		got += group.text()
	}
	if want := "\n[assistant]\n[call c of pay] {}\n[result of c]\npaid\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A signature fits only the whole reasoning. So a turn that is cut keeps both or neither.
func TestReasoningIsNeverCut(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]int{
		`"content":"short","encryptedValue":"e"`:                  2,
		`"content":"longer than the limit","encryptedValue":"e"`:  1,
		`"content":"short","metadata":{"signature":"a long one"}`: 1,
	} {
		msgs, _ := chat.ParseMessages([]byte(`[{"role":"reasoning",` + fields + `},{"role":"assistant","content":"yes"}]`))
		if got := groupsOf(msgs)[0].cut(10).messages; len(got) != want {
			t.Errorf("%s: the turn has %s", fields, chat.AppendMessages(nil, got))
		}
	}
}
