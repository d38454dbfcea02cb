package event

import (
	"strings"
	"testing"
)

// BenchmarkParseEvent is what the gateway does for each event before it is proposed.
func BenchmarkParseEvent(b *testing.B) {
	for name, raw := range map[string]string{
		"type=content":  `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m-0123456789","delta":"` + strings.Repeat("x", 180) + `"}`,
		"type=result":   `{"type":"TOOL_CALL_RESULT","toolCallId":"c-0123456789","messageId":"m-0123456789","content":"` + strings.Repeat("x", 400) + `","role":"tool"}`,
		"type=snapshot": `{"type":"MESSAGES_SNAPSHOT","messages":[` + strings.TrimSuffix(strings.Repeat(`{"id":"m-1","role":"assistant","content":"`+strings.Repeat("x", 180)+`"},`, 100), ",") + `]}`,
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(raw)))
			for b.Loop() {
				if e, err := ParseEvent([]byte(raw)); err != nil || e.Header.Flaw != "" {
					b.Fatal(e.Header.Flaw, err)
				}
			}
		})
	}
}
