package prompt

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// inputOfSummary returns the messages that a summary covers, if a further user message follows.
func inputOfSummary(above int, messages ...string) string {
	fold := snapshotOf(append(messages, `{"id":"next","role":"user","content":"And?"}`)...)
	return gjson.GetBytes(SummarizedBranch(projection.ThreadFold{Folds: []projection.Fold{fold}}).NextSummary(SummaryLimits{AboveChars: above}), "messages").Raw
}

// loopOf returns a turn with calls of the tool "read". fields are those of each result.
func loopOf(userMessage string, calls int, argument, fields string) []string {
	messages := []string{`{"id":"u","role":"user","content":` + userMessage + `}`}
	for i := range calls {
		messages = append(messages,
			fmt.Sprintf(`{"id":"a%d","role":"assistant","toolCalls":[{"id":"c%[1]d","function":{"name":"read","arguments":"[\"%s\"]"}}]}`, i, argument),
			fmt.Sprintf(`{"id":"r%d","role":"tool","toolCallId":"c%[1]d",%s}`, i, fields))
	}
	return messages
}

func TestALargeTurnIsShortenedForItsSummary(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const above = 50_000
	text := func(chars int) string { return "BEGIN" + strings.Repeat("é", chars) + "END" }
	for name, c := range map[string]struct{ userMessage, calls, argument, result, cuts int }{
		"one result":    {20_000, 1, 20_000, 200_000, 1},
		"a loop":        {20_000, 14, 0, 10_000, 14},
		"arguments":     {20_000, 1, 90_000, 100, 1},
		"a pasted text": {90_000, 1, 100, 100, 1},
		"a long loop":   {0, 150, 0, 1000, 150},
		"only a list":   {0, 600, 0, 100, 600},
	} {
		got := inputOfSummary(above, loopOf(jsonbytes.Quote(text(c.userMessage)), c.calls, text(c.argument), `"metadata":{"failed":true},"content":`+jsonbytes.Quote(text(c.result)))...)
		if size := utf8.RuneCountInString(got); size > above || size < above/2 || !gjson.Valid(got) || strings.Contains(got, "\uFFFD") {
			t.Errorf("%s: %d characters: %.300s", name, size, got)
		}
		for word, want := range map[string]int{"read": c.calls, "failed": c.calls, "characters cut": c.cuts, "END": strings.Count(got, "BEGIN")} {
			if n := strings.Count(got, word); n != want {
				t.Errorf("%s: %q occurs %d times, want %d", name, word, n, want)
			}
		}
	}
}

func TestThePreviousSummaryIsNeverShortened(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("fact ", 1000)
	summary, reply := &chat.Message{Role: chat.RoleUser, IsSummary: true}, &chat.Message{Role: chat.RoleAssistant}
	summary.SetText(text)
	reply.SetText(text)
	if got := summaryInputOf([]*chat.Message{summary, reply}).within(3000); got[0].PlainText() != text || len(got[1].Text) < 1000 || len(got[1].Text) > 1500 {
		t.Errorf("got %s", chat.AppendMessages(nil, got))
	}
}

func TestFilesInTheInputOfASummary(t *testing.T) {
	t.Parallel()
	got := inputOfSummary(1000, `{"id":"u","role":"user","content":[`+
		`{"type":"document","source":{"type":"data","mimeType":"text/csv","value":"YSxi"},"metadata":{"filename":"a.csv"}},`+
		`{"type":"document","source":{"type":"data","mimeType":"application/pdf","value":"YSxi"},"metadata":{"filename":"b.pdf"}},`+
		`{"type":"image","source":{"type":"url","value":"s3://photos/c.png"}}]}`, `{"id":"a","role":"assistant","content":"I see."}`)
	const want = "[document text/csv a.csv]\na,b\n[left out: document application/pdf b.pdf]\n[left out: image s3://photos/c.png]"
	if gjson.Get(got, "0.content").Str != want {
		t.Errorf("got %s", got)
	}
}

func TestOnlyATypedScreenshotCountsAsAFile(t *testing.T) {
	t.Parallel()
	parts := "[" + filePart("image", "image/png", "SHOT", 100_000) + "]"
	ofAgents := `[{"type":"text","text":"Here"},{"type":"image","image_url":"data:image/png;base64,` + strings.Repeat("A", 100_000) + `"}]`
	for fields, isFile := range map[string]bool{
		`"content":` + parts:                  true,
		`"content":` + jsonbytes.Quote(parts): false,
		`"metadata":{"runlog.parts":true},"content":` + jsonbytes.Quote(parts):               true,
		`"metadata":{"openai-agents":{"parts":true}},"content":` + jsonbytes.Quote(ofAgents): true,
	} {
		if isDue := inputOfSummary(10_000, loopOf(`"?"`, 1, "", fields)...) != ""; isDue == isFile {
			t.Errorf("%.100s: a summary is due: %t", fields, isDue)
		}
	}
}
