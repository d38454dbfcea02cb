package prompt

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/projection"
)

func TestMostCharsIsAnUpperLimit(t *testing.T) {
	t.Parallel()
	const call = `{"id":"a","role":"assistant","toolCalls":[{"id":":","function":{"name":"","arguments":"TEXT"}}]}`
	for _, messages := range []string{
		`{"id":"u","role":"user","content":"TEXT"}`, `{"id":"u","role":"user","name":"TEXT","content":"."}`,
		`{"id":"s","role":"system","content":"TEXT"}`, `{"id":"o","role":"critic","content":"TEXT"}`,
		`{"id":"k","role":"reasoning","content":"TEXT","encryptedValue":"TEXT"},{"id":"a","role":"assistant","content":"."}`,
		call, call + `,{"id":"r","role":"tool","toolCallId":":","content":"","error":"TEXT"}`,
		strings.Replace(call, "TEXT", `{\"a\":\"TEXT\"}`, 1),
	} {
		for _, unit := range []string{"", "x", "<", "\u2028", "\x7f", `\b`, `\f`, `\u0001`, `\\`, `\"`, `\ud83c`} {
			fold := snapshotOf(strings.ReplaceAll(messages, "TEXT", strings.Repeat(unit, 3000)))
			for _, turn := range groupsOf(projection.ViewOf(fold).History()) {
				for _, format := range []EnvelopeFormat{EnvelopeOpenAI, EnvelopeAnthropic, EnvelopeResponses, EnvelopeGemini} {
					if w := providerWriter(format); w.chars(turn) > w.mostChars(turn) {
						t.Errorf("%s, %q in %s: %d characters, above %d", format, unit, messages, w.chars(turn), w.mostChars(turn))
					}
				}
			}
		}
	}
}
