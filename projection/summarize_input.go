package projection

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/projection/export"
)

// summaryInput has the messages that a summary covers, for the model that writes it.
type summaryInput []inputMessage

// inputMessage is a message with its decoded texts, which can be shortened many times.
type inputMessage struct {
	whole     *message
	passages  []passage
	arguments []string // of each call
}

// passage is the text of one content part.
type passage struct {
	text  string
	stays bool // the previous summary, or the note for a file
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
	kind  textKind
	least int
}{
	{resultTexts, 500}, {argumentTexts, 500}, {otherTexts, 2000},
	{resultTexts, 20}, {argumentTexts, 20}, {otherTexts, 200},
}

// textLimits has the most bytes that stay of each text of a kind.
type textLimits [otherTexts + 1]int

func (l textLimits) raised(kind textKind, bytes int) textLimits {
	l[kind] += bytes
	return l
}

var noTextLimits = textLimits{math.MaxInt, math.MaxInt, math.MaxInt}

// leastListChars is a size that any model takes. Below it, calls keep their structure.
const leastListChars = 100_000

func summaryInputOf(msgs []*message) (in summaryInput) {
	for _, m := range msgs {
		if !m.isSpoken() {
			continue
		}
		one := inputMessage{whole: m.onlyText()}
		if m.kind == contentText {
			one.passages = []passage{{m.plain(), m.isSummary}}
		}
		for _, part := range m.contentParts() {
			if f, ok := export.FileOf(part); ok {
				one.passages = append(one.passages, passage{f.Note(), true})
			} else {
				one.passages = append(one.passages, passage{text: export.TextOf(part)})
			}
		}
		if m.kind == contentJSON {
			text, _ := one.content(math.MaxInt)
			one.whole.setText(text)
		}
		for _, c := range m.calls {
			one.arguments = append(one.arguments, decoded(quoted(c.args)))
		}
		in = append(in, one)
	}
	return in
}

// within returns the messages. If those after the previous summary exceed room, it shortens their longest texts, results first.
func (in summaryInput) within(room int) []*message {
	limits := noTextLimits
	whole := in.cut(limits)
	summary := jsonChars(slices.DeleteFunc(slices.Clone(whole), func(m *message) bool { return !m.isSummary }))
	if jsonChars(whole)-summary <= room {
		return whole
	}
	room = max(room, summary+room/2)
	fits := func(limits textLimits) bool { return jsonChars(in.cut(limits)) <= room }
	for _, stage := range cutStages {
		most := min(limits[stage.kind], utf8.UTFMax*room)
		limits[stage.kind] = stage.least
		if fits(limits) {
			tooMany := sort.Search(most-stage.least, func(more int) bool { return !fits(limits.raised(stage.kind, more)) })
			return in.cut(limits.raised(stage.kind, max(0, tooMany-1)))
		}
	}
	shortest := in.cut(limits)
	if jsonChars(shortest) > leastListChars {
		return withListedCalls(shortest)
	}
	return shortest
}

// inputChars returns the size of some messages for the model that writes a summary, before any cut.
func inputChars(msgs []*message) int { return jsonChars(summaryInputOf(msgs).cut(noTextLimits)) }

func jsonChars(msgs []*message) int { return utf8.RuneCount(appendMessages(nil, msgs)) }

func (in summaryInput) cut(limits textLimits) []*message {
	out := make([]*message, len(in))
	for i, m := range in {
		out[i] = m.cut(limits)
	}
	return out
}

// cut returns a copy. The texts that fit keep their bytes.
func (m inputMessage) cut(limits textLimits) *message {
	short, limit := *m.whole, limits[otherTexts]
	if short.role == roleTool {
		limit = limits[resultTexts]
	}
	if text, isCut := m.content(limit); isCut {
		short.setText(text)
	}
	if text, isCut := withoutMiddle(decoded(short.errorText), limit); isCut {
		short.errorText = quote(text)
	}
	short.calls = slices.Clone(short.calls)
	for i, c := range short.calls {
		if text, isCut := withoutMiddle(m.arguments[i], limits[argumentTexts]); isCut {
			short.calls[i] = &call{id: c.id, name: c.name, args: bodyOf(`{"cut":` + quote(text) + `}`)}
		}
	}
	return &short
}

func (m inputMessage) content(limit int) (_ string, isCut bool) {
	texts := make([]string, len(m.passages))
	for i, p := range m.passages {
		texts[i] = p.text
		if short, ok := withoutMiddle(p.text, limit); ok && !p.stays {
			texts[i], isCut = short, true
		}
	}
	return strings.Join(texts, "\n"), isCut
}

// withoutMiddle keeps about limit bytes of a text. Its end stays, because that often has the outcome or the user's request.
func withoutMiddle(text string, limit int) (_ string, isCut bool) {
	const markBytes = 40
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

// withListedCalls is for a loop whose ids and syntax alone are too long. One message with a line for each call replaces
// neighbouring calls and their results.
func withListedCalls(msgs []*message) (out []*message) {
	results := resultsOf([]turn{{messages: msgs}})
	var list *message
	for _, m := range msgs {
		if m.role != roleTool && len(m.calls) == 0 {
			out, list = append(out, m), nil
		}
		for _, c := range m.calls {
			if list == nil {
				list = &message{id: m.id, role: roleAssistant}
				list.setText("[Tool calls, cut to their names and outcomes]")
				out = append(out, list)
			}
			list.appendText(bodyOf("\n" + decoded(c.name) + ": " + outcomeText(results[keyOf(c.id)])))
		}
	}
	return out
}

func outcomeText(result *message) string {
	if result == nil {
		return "[no result]"
	}
	for _, mark := range setbacks {
		if result.meta.isTrue(mark) {
			return "[" + mark + "] " + result.plain()
		}
	}
	if result.errorText != "" {
		return "[failed] " + decoded(result.errorText)
	}
	return result.plain()
}
