package prompt

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// In a long chat, a model writes a summary of the older messages. These messages can themselves be too long for that model. So
// this file shortens their texts in stages, until they fit: first tool results, then tool arguments, then all other texts. A text
// is shortened by removing its middle.
//
// A message keeps its strings as JSON, and its text and arguments as a "body", without the quotes. quote and jsonbytes.BodyOf encode a Go
// string in these two forms. jsonbytes.WithQuotes puts quotes around a body, and decoded returns the Go string.

// summaryInput has the messages that a summary covers, prepared for shortening.
type summaryInput []inputMessage

// inputMessage is a message with its decoded texts, which can be shortened many times.
type inputMessage struct {
	whole     *chat.Message
	passages  []passage
	arguments []string // of each call
}

// passage is the text of one content part.
type passage struct {
	text     string
	neverCut bool // the previous summary, or the note for a file
}

// textKind names the texts that are shortened together.
type textKind int

const (
	resultTexts textKind = iota
	argumentTexts
	otherTexts
)

// cutStages has the order in which texts are shortened, and the bytes that each stage leaves of a text.
var cutStages = []struct {
	kind     textKind
	minBytes int
}{
	{resultTexts, 500}, {argumentTexts, 500}, {otherTexts, 2000},
	{resultTexts, 20}, {argumentTexts, 20}, {otherTexts, 200},
}

// textLimits has the most bytes that stay of each text of a kind.
type textLimits [otherTexts + 1]int

// raised returns a copy with a higher limit for one kind.
func (l textLimits) raised(kind textKind, bytes int) textLimits {
	l[kind] += bytes
	return l
}

var noTextLimits = textLimits{math.MaxInt, math.MaxInt, math.MaxInt}

// maxStructuredChars is a size that any model accepts. If the shortest form is still larger, tool calls become lines of text: see
// [withListedCalls].
const maxStructuredChars = 100_000

// summaryInputOf decodes the texts of the messages. A short text that names the file replaces each binary file.
func summaryInputOf(msgs []*chat.Message) (in summaryInput) {
	for _, m := range msgs {
		if !isConversational(m) {
			continue
		}
		decodedMessage := inputMessage{whole: onlyText(m)}
		if m.Kind == chat.ContentText {
			decodedMessage.passages = []passage{{m.PlainText(), m.IsSummary}}
		}
		for _, part := range m.ContentParts() {
			if f, ok := export.FileOf(part); ok {
				decodedMessage.passages = append(decodedMessage.passages, passage{f.Note(), true})
			} else {
				decodedMessage.passages = append(decodedMessage.passages, passage{text: export.TextOf(part)})
			}
		}
		// The content is a list of parts. Replace it with one text that joins all passages.
		if m.Kind == chat.ContentJSON {
			text, _ := decodedMessage.content(math.MaxInt)
			decodedMessage.whole.SetText(text)
		}
		for _, c := range m.Calls {
			decodedMessage.arguments = append(decodedMessage.arguments, jsonbytes.Decoded(jsonbytes.WithQuotes(c.Args)))
		}
		in = append(in, decodedMessage)
	}
	return in
}

// within returns the messages, shortened to about room characters. Nothing is shortened if they fit without counting the previous
// summary. Otherwise it applies one of [cutStages] after the other. In the first stage that makes the messages fit, a binary search
// finds the highest limit at which they still fit.
func (in summaryInput) within(room int) []*chat.Message {
	limits := noTextLimits
	whole := in.cut(limits)
	summary := jsonChars(slices.DeleteFunc(slices.Clone(whole), func(m *chat.Message) bool { return !m.IsSummary }))
	if jsonChars(whole)-summary <= room {
		return whole
	}
	// The previous summary is never cut. However long it is, the other messages get at least half of the room.
	room = max(room, summary+room/2)
	fits := func(limits textLimits) bool { return jsonChars(in.cut(limits)) <= room }
	for _, stage := range cutStages {
		// The search goes from the stage's minimum to maxLimit. A longer text cannot fit, even with 4 bytes for each character.
		maxLimit := min(limits[stage.kind], utf8.UTFMax*room)
		limits[stage.kind] = stage.minBytes
		if fits(limits) {
			// tooMany is the smallest number of bytes above the minimum with which the messages no longer fit.
			tooMany := sort.Search(maxLimit-stage.minBytes, func(more int) bool { return !fits(limits.raised(stage.kind, more)) })
			return in.cut(limits.raised(stage.kind, max(0, tooMany-1)))
		}
	}
	shortest := in.cut(limits)
	if jsonChars(shortest) > maxStructuredChars {
		return withListedCalls(shortest)
	}
	return shortest
}

// inputChars returns the size of some messages for the model that writes a summary, before any cut.
func inputChars(msgs []*chat.Message) int { return jsonChars(summaryInputOf(msgs).cut(noTextLimits)) }

func jsonChars(msgs []*chat.Message) int { return utf8.RuneCount(chat.AppendMessages(nil, msgs)) }

func (in summaryInput) cut(limits textLimits) []*chat.Message {
	out := make([]*chat.Message, len(in))
	for i, m := range in {
		out[i] = m.cut(limits)
	}
	return out
}

// cut returns a copy of the message with its texts shortened to the limits. The texts that fit keep their bytes.
func (m inputMessage) cut(limits textLimits) *chat.Message {
	short, limit := *m.whole, limits[otherTexts]
	if short.Role == chat.RoleTool {
		limit = limits[resultTexts]
	}
	if text, isCut := m.content(limit); isCut {
		short.SetText(text)
	}
	if text, isCut := withoutMiddle(jsonbytes.Decoded(short.ErrorText), limit); isCut {
		short.ErrorText = jsonbytes.Quote(text)
	}
	short.Calls = slices.Clone(short.Calls)
	for i, c := range short.Calls {
		if text, isCut := withoutMiddle(m.arguments[i], limits[argumentTexts]); isCut {
			// Arguments without their middle are no valid JSON. So they become a string in an object.
			short.Calls[i] = &chat.ToolCall{ID: c.ID, Name: c.Name, Args: jsonbytes.BodyOf(`{"cut":` + jsonbytes.Quote(text) + `}`)}
		}
	}
	return &short
}

// content joins the passages, each cut to about limit bytes.
func (m inputMessage) content(limit int) (_ string, isCut bool) {
	texts := make([]string, len(m.passages))
	for i, p := range m.passages {
		texts[i] = p.text
		if short, ok := withoutMiddle(p.text, limit); ok && !p.neverCut {
			texts[i], isCut = short, true
		}
	}
	return strings.Join(texts, "\n"), isCut
}

// withoutMiddle keeps about limit bytes of a text: three quarters from its beginning, and one from its end. The end stays,
// because it often has the outcome or the user's request.
func withoutMiddle(text string, limit int) (_ string, isCut bool) {
	const markBytes = 40 // about the size of the note that replaces the middle. A smaller cut would save nothing
	if len(text)-markBytes <= limit {
		return text, false
	}
	from, to := limit-limit/4, len(text)-limit/4
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	for to < len(text) && !utf8.RuneStart(text[to]) {
		to++
	}
	return fmt.Sprintf("%s [… %d characters cut] %s", text[:from], utf8.RuneCountInString(text[from:to]), text[to:]), true
}

// withListedCalls replaces neighbouring calls and their results by one message with a line for each call. It is for a loop with
// so many calls that their ids and their syntax alone are too long.
func withListedCalls(msgs []*chat.Message) (out []*chat.Message) {
	results := resultsOf([]messageGroup{{messages: msgs}})
	var list *chat.Message
	for _, m := range msgs {
		if m.Role != chat.RoleTool && len(m.Calls) == 0 {
			out, list = append(out, m), nil
		}
		for _, c := range m.Calls {
			if list == nil {
				list = &chat.Message{ID: m.ID, Role: chat.RoleAssistant}
				list.SetText("[Tool calls, cut to their names and outcomes]")
				out = append(out, list)
			}
			list.AppendText(jsonbytes.BodyOf("\n" + jsonbytes.Decoded(c.Name) + ": " + outcomeText(results[jsonbytes.KeyOf(c.ID)])))
		}
	}
	return out
}

// outcomeText describes a tool result for a line of [withListedCalls]. result is nil if the call has none.
func outcomeText(result *chat.Message) string {
	if result == nil {
		return "[no result]"
	}
	// chat.FailureMarks are the flags in a result's metadata that say that the tool has not succeeded, such as "denied".
	for _, mark := range chat.FailureMarks {
		if result.Meta.IsTrue(mark) {
			return "[" + mark + "] " + result.PlainText()
		}
	}
	if result.ErrorText != "" {
		return "[failed] " + jsonbytes.Decoded(result.ErrorText)
	}
	return result.PlainText()
}
