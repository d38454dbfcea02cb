package projection

import (
	"testing"

	"github.com/runlog/runlog/event"
)

// The transcript contains everything that the run contains. This includes data that the published client ignores or
// fails at, which can be in lenient runs and in logs of older versions.
func TestTranscriptHasAllThatTheRunHas(t *testing.T) {
	t.Parallel()
	const call = `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"}`
	const called = `{"id":"c","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":""}}]}`
	result := func(content string) string {
		return `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"r","content":` + content + `}`
	}
	resulted := func(content string) string {
		return "[" + called + `,{"id":"r","role":"tool","content":` + content + `,"toolCallId":"c"}]`
	}
	snapshot := func(message string) []string {
		return []string{`{"type":"MESSAGES_SNAPSHOT","messages":[` + message + `]}`}
	}
	for name, c := range map[string]struct {
		events []string
		want   string
	}{
		"null for absent": {
			[]string{`{"type":"TEXT_MESSAGE_START","messageId":"m","role":null,"name":null,"subagentRunId":null,"metadata":null}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"x","metadata":null}`},
			`[{"id":"m","role":"assistant","content":"x"}]`,
		},
		"a call of no message": {
			[]string{`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f","parentMessageId":null}`}, "[" + called + "]",
		},
		"a result with null for its role": {
			[]string{call, `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"r","content":"x","role":null}`}, resulted(`"x"`),
		},
		"blocks of the Model Context Protocol": {
			[]string{call, result(`[{"type":"text","text":"3 rows","annotations":{}},{"type":"image","data":"aGk=","mimeType":"image/png"},{"type":"resource","resource":{"uri":"u"}}]`)},
			resulted(`[{"type":"text","text":"3 rows"},{"type":"image","source":{"type":"data","value":"aGk=","mimeType":"image/png"}},{"type":"resource","resource":{"uri":"u"}}]`),
		},
		"a list of strings":  {[]string{call, result(`["row 1","row 2"]`)}, resulted(`[{"type":"text","text":"row 1"},{"type":"text","text":"row 2"}]`)},
		"an object":          {[]string{call, result(`{"rows":3}`)}, resulted(`"{\"rows\":3}"`)},
		"an unknown role":    {snapshot(`{"id":"n","role":"narrator","name":"N","content":"Once"}`), `[{"id":"n","role":"narrator","name":"N","content":"Once"}]`},
		"an unknown speaker": {[]string{`{"type":"TEXT_MESSAGE_START","messageId":"m","role":"agent"}`}, `[{"id":"m","role":"assistant","content":""}]`},
		"a picture of an old client": {
			snapshot(`{"id":"u","role":"user","content":[{"type":"text","text":"?"},{"type":"binary","mimeType":"image/png","data":"aGk=","filename":"a.png"},{"type":"binary","mimeType":"application/pdf","url":"http://x"}]}`),
			`[{"id":"u","role":"user","content":[{"type":"text","text":"?"},{"type":"image","source":{"type":"data","value":"aGk=","mimeType":"image/png"},"metadata":{"filename":"a.png"}},{"type":"document","source":{"type":"url","value":"http://x","mimeType":"application/pdf"}}]}]`,
		},
		"a picture in both forms": {
			snapshot(`{"id":"u","role":"user","content":[{"type":"binary","mimeType":"image/png","data":"aGk="},{"type":"image","source":{"type":"data","value":"aGk=","mimeType":"image/png"}}]}`),
			`[{"id":"u","role":"user","content":[{"type":"image","source":{"type":"data","value":"aGk=","mimeType":"image/png"}}]}]`,
		},
		"parts of an assistant": {snapshot(`{"id":"a","role":"assistant","content":[{"type":"text","text":"one"},{"type":"text","text":"two"}]}`), `[{"id":"a","role":"assistant","content":"one\u000atwo"}]`},
		"parsed arguments": {
			snapshot(`{"id":"a","role":"assistant","content":null,"toolCalls":[{"id":"c","function":{"name":"f","arguments":{"q":1}}}]}`),
			`[{"id":"a","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{\"q\":1}"}}]}]`,
		},
		"one bad message among others": {
			snapshot(`{"id":"a","role":"user","content":7},9,{"id":"b","role":"activity"}`),
			`[{"id":"a","role":"user","content":"7"},{"id":"b","role":"activity","content":{}}]`,
		},
	} {
		f := New(KindTranscript)
		for _, raw := range c.events {
			f.Apply(event.Record{Raw: []byte(raw)})
		}
		if got := string(f.AppendJSON(nil)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
