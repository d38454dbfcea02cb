package prompt

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// What a drawn chat consists of. # is a new number, and TEXT a text of any length. A chat can begin with any of them, because
// older runs can be deleted.
const (
	drawnFile        = `{"type":"image","source":{"type":"url","value":"https://files.example/#.png"}}`
	drawnUserMessage = `{"type":"RUN_STARTED","input":{"messages":[{"id":"u#","role":"user","content":"TEXT"}]}}`
	drawnReply       = `{"type":"TEXT_MESSAGE_CHUNK","messageId":"a#","delta":"TEXT"}`
	drawnCall        = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c#","parentMessageId":"a#","toolCallName":"f#","delta":"{}"}`
	drawnResult      = `{"type":"TOOL_CALL_RESULT","messageId":"r#","toolCallId":"c#","content":"TEXT"}`
	drawnPause       = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q#","reason":"r","toolCallId":"c#"}]}}`
	drawnResume      = `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q#","status":"resolved"}]}}`
)

var happenings = map[string][]string{
	"question":       {drawnUserMessage},
	"answer":         {drawnReply},
	"named answer":   {strings.Replace(drawnReply, `"delta"`, `"name":"clerk","delta"`, 1)},
	"thought":        {`{"type":"REASONING_MESSAGE_CHUNK","messageId":"t#","delta":"TEXT"}`, `{"type":"REASONING_ENCRYPTED_VALUE","subtype":"message","entityId":"t#","encryptedValue":"E"}`},
	"tool":           {drawnReply, drawnCall, drawnResult},
	"two tools":      {drawnCall, strings.Replace(drawnCall, "c#", "d#", 1), drawnResult},
	"failure":        {`{"type":"RUN_ERROR","message":"503"}`, drawnUserMessage},
	"stop":           {strings.Replace(drawnCall, "{}", "{", 1), `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`, drawnUserMessage},
	"approval":       {drawnCall, drawnPause, drawnResume, drawnResult},
	"late approval":  {drawnCall, drawnPause, drawnUserMessage, drawnResume, drawnResult},
	"no approval":    {drawnCall, drawnPause, drawnUserMessage},
	"file":           {strings.Replace(drawnUserMessage, `"TEXT"`, "["+drawnFile+"]", 1)},
	"file of a tool": {drawnCall, strings.Replace(drawnResult, `"TEXT"`, "["+drawnFile+"]", 1)},
	"picture":        {`{"type":"ACTIVITY_SNAPSHOT","messageId":"p#","activityType":"file","content":{"url":"data:image/png;base64,Zm94"}}`},
	"summary":        {drawnUserMessage, `{"type":"ACTIVITY_SNAPSHOT","messageId":"s#","activityType":"runlog.summary","content":{"text":"So far","before":"u#"}}`},
	"PDF":            {strings.Replace(drawnUserMessage, `"TEXT"`, "["+filePart("document", "application/pdf", "BILL", 8000)+"]", 1)},
	"voice":          {strings.Replace(drawnUserMessage, `"TEXT"`, "["+filePart("audio", "audio/wav", "TALK", 8000)+"]", 1)},
	"screenshot":     {drawnCall, strings.Replace(drawnResult, `"TEXT"`, "["+filePart("image", "image/png", "SHOT", 8000)+"]", 1)},
	"plain thought":  {`{"type":"REASONING_MESSAGE_CHUNK","messageId":"t#","delta":"TEXT"}`},
	"built-in tool":  {strings.Replace(drawnCall, `"delta"`, `"metadata":{"providerTool":true},"delta"`, 1), drawnResult},
	"edit":           nil,
}

// drawChat returns the short conversation of a chat whose newest user message is "And now?".
func drawChat(t *rapid.T, weighed bool) projection.Fold {
	fold, number := projection.New(projection.KindTranscript), 0
	apply := func(text string, events ...string) {
		number++
		for _, raw := range events {
			if strings.Contains(raw, "RUN_STARTED") {
				projection.BeginRun(fold, event.RunID(fmt.Sprint(number)))
			}
			fold.Apply(event.Record{Raw: []byte(strings.NewReplacer("#", fmt.Sprint(number), `"TEXT"`, jsonbytes.Quote(text)).Replace(raw))})
		}
	}
	if rapid.Bool().Draw(t, "instructions") {
		apply("Be brief.", strings.Replace(drawnUserMessage, "user", "system", 1))
	}
	for range rapid.IntRange(0, 25).Draw(t, "length") {
		name := rapid.SampledFrom(slices.Sorted(maps.Keys(happenings))).Draw(t, "happening")
		apply(strings.Repeat("é ", rapid.IntRange(0, 500).Draw(t, "words")), happenings[name]...)
		if all := projection.History(fold); name == "edit" && len(all) > 0 {
			at := rapid.IntRange(0, len(all)-1).Draw(t, "removed")
			apply("", fmt.Sprintf(`{"type":"MESSAGES_SNAPSHOT","messages":%s}`, export.AppendArray(nil, slices.Delete(all, at, at+1))))
		}
	}
	apply("And now?", drawnUserMessage)
	if rapid.Bool().Draw(t, "ends with an approval") {
		apply("paid", happenings["approval"]...)
	}
	if weighed {
		return SummarizedBranch(projection.ThreadFold{Folds: []projection.Fold{fold}}).Transcript
	}
	return Summarized(fold).Transcript
}

func promptOf(fold projection.Fold, p Packing) (system, messages string, omitted int) {
	r := p.ForPrompt(fold, nil)
	prompt := export.Convert(r.Messages, export.Format(p.Format), p.PromptOptions())
	return prompt.System, string(export.AppendArray(nil, prompt.Messages)), r.Omitted
}

func TestEveryPromptIsValid(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		weighed := rapid.Bool().Draw(t, "weighed")
		fold := drawChat(t, weighed)
		whole := string(fold.AppendJSON(nil))
		for _, format := range slices.Sorted(maps.Keys(requestRules)) {
			for _, room := range []int{rapid.IntRange(0, 1000).Draw(t, "little"), 500 + rapid.IntRange(0, 10_000).Draw(t, "more"), 1_000_000} {
				chars := MinEnvelopeChars + room
				system, messages, omitted := promptOf(fold, Packing{MaxChars: chars, Format: format, Weighed: weighed})
				all := system + strings.ReplaceAll(messages, "AAAA", "") // without the data of files
				if room < 500 && omitted == countConversational(projection.ViewOf(fold).History()) && strings.Contains(whole, "paid") {
					continue // the call has no room, which the packages report
				}
				if err := checkRequest(format, messages); err != nil {
					t.Fatalf("%s, %d characters: %v\n%s", format, chars, err, messages)
				}
				keeps := func(text string) bool { return strings.Count(all, text) == strings.Count(whole, text) }
				for law, holds := range map[string]bool{
					"has the question":              keeps("And now?"),
					"has the newest result":         keeps("paid"),
					"has the instructions":          room < 500 || keeps("Be brief."),
					"has the summary":               room < 500 || keeps("[Summary of"),
					"reports only real omissions":   omitted > 0 || !strings.Contains(all, "are left out"),
					"has no instruction of its own": strings.Contains(all, "Be brief.") || system == "" && !strings.Contains(all, `"system"`),
					"keeps its limit":               utf8.RuneCountInString(all) <= chars || !slices.Contains(providers, format),
				} {
					if !holds {
						t.Fatalf("%s, %d characters: want a prompt that %s\n%s", format, chars, law, all)
					}
				}
			}
		}
	})
}

func TestNotesCountForTheLimit(t *testing.T) {
	t.Parallel()
	var userMessages []string
	for i := range 200 {
		userMessages = append(userMessages, fmt.Sprintf(`{"id":"%d","role":"user","content":"?"}`, i))
	}
	_, got, omitted := promptOf(snapshotOf(userMessages...), Packing{MaxChars: 10_000, Format: EnvelopeOpenAI})
	if len(got) > 10_000 || !strings.HasPrefix(got, fmt.Sprintf(`[{"role":"user","content":"[%d older messages`, omitted)) {
		t.Errorf("%d characters: %.200s", len(got), got)
	}
}

func TestOnlyPromptsGetNotes(t *testing.T) {
	t.Parallel()
	fold := snapshotOf(`{"id":"1","role":"assistant","content":"Hi."}`, `{"id":"2","role":"assistant","content":"Ask!"}`,
		`{"id":"3","role":"user","content":"Why?"}`, `{"id":"4","role":"user","content":"Well?"}`, `{"id":"5","role":"user","content":" "}`)
	const silence = " [The assistant said nothing here.] "
	_, prompt, _ := promptOf(fold, Packing{MaxChars: DefaultEnvelopeChars, Format: EnvelopeOpenAI})
	if got := idsAt([]byte(prompt), "#.content"); got != "The earlier part of the conversation is not available.] Hi.\n\nAsk! Why?"+silence+"Well?"+silence+"[An empty message." {
		t.Errorf("the prompt is %s", prompt)
	}
	if r := mustEnvelope(t, fold, DefaultEnvelopeChars, EnvelopeOpenAI); idsAt(export.AppendArray(nil, r.Messages), "#.content") != "Hi. Ask! Why? Well?" {
		t.Errorf("the envelope is %s", r.Messages)
	}
}
