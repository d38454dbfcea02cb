package prompt

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestShortenedHistoryKeepsTheUserMessage(t *testing.T) {
	t.Parallel()
	formats := []EnvelopeFormat{EnvelopeAGUI, EnvelopeText, EnvelopeOpenAI, EnvelopeAnthropic, EnvelopeResponses, EnvelopeGemini}
	rapid.Check(t, func(t *rapid.T) {
		text := func(start string) string {
			return start + strings.Repeat("x", 40*rapid.IntRange(0, 200).Draw(t, start)) + "."
		}
		request := text("Rename Invoice")
		events := []string{fmt.Sprintf(`{"type":"RUN_STARTED","input":{"messages":[
			{"id":"u1","role":"user","content":%q},{"id":"a1","role":"assistant","content":%q},{"id":"u2","role":"user","content":%q}]}}`,
			text("Hello"), text("Hi"), request)}
		calls := rapid.IntRange(1, 15).Draw(t, "calls")
		for i := 1; i <= calls; i++ {
			events = append(events,
				fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":"c%d","toolCallName":"read"}`, i),
				fmt.Sprintf(`{"type":"TOOL_CALL_END","toolCallId":"c%d"}`, i),
				fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"r%d","toolCallId":"c%[1]d","content":%q}`, i, text(fmt.Sprintf("file %d:", i))))
		}
		format, chars := rapid.SampledFrom(formats).Draw(t, "format"), MinEnvelopeChars+50*rapid.IntRange(0, 400).Draw(t, "room")
		r := mustEnvelope(t, foldRaw(events...), chars, format)

		got, wanted := r.Text+string(envelopeJSON(r)), []string{"Rename Invoice"}
		if chars >= 2000 {
			wanted = append(wanted, fmt.Sprintf("file %d:", calls))
		}
		if chars >= 2000+len(request) {
			wanted = append(wanted, request)
		}
		for _, part := range wanted {
			if strings.Count(got, part) != 1 {
				t.Fatalf("%q is not there once: %s", part, got)
			}
		}
		if n := utf8.RuneCountInString(got); n > chars || r.Kept+r.Omitted != 3+2*calls {
			t.Fatalf("%d characters, kept %d, omitted %d", n, r.Kept, r.Omitted)
		}
	})
}

func TestHostGetsNoUserMessageWithoutItsNewestCalls(t *testing.T) {
	t.Parallel()
	fold := snapshotOf(`{"id":"u","role":"user","content":"Pay"}`, `{"id":"a","role":"assistant","toolCalls":[{"id":"1"},{"id":"2"},{"id":"3"}]}`)
	for forHost, kept := range map[bool]int{false: 1, true: 0} {
		r, err := Packing{MaxChars: MinEnvelopeChars, Format: EnvelopeOpenAI, ForHost: forHost}.Envelope(fold)
		if err != nil || r.Kept != kept || len(r.Messages) != 1+kept {
			t.Errorf("for a host: %t, got %s, %v", forHost, r.Messages, err)
		}
	}
}
