package prompt

import (
	"iter"
	"slices"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// In a long chat, a model writes a summary that replaces the older messages in later prompts. This file decides whether a new
// summary is due, and which messages it covers. It counts in parts, which are about one turn each (summarize_turns.go).
//
// Say a chat has 11 parts of 10,000 characters, AboveChars is 100,000, and KeepChars is 25,000. The chat is too long, so a summary
// is due. The newest 2 parts fit into KeepChars, and are kept. The summary covers the other 9. It never covers the newest part.

// SummaryLimits says when a conversation needs a summary.
type SummaryLimits struct {
	// AboveChars is the most that a conversation may have without a further summary. 0 means no limit.
	AboveChars int
	// KeepChars is the room for the newest turns, which the summary does not cover.
	KeepChars int
}

// NextSummary returns what the next summary must cover, or nil if none is due. The JSON object has two fields. "before" is the id
// of the first message that is not covered, for the event of the summary. "messages" is for the model that writes it.
func (s ShortConversation) NextSummary(limits SummaryLimits) []byte {
	if limits.AboveChars == 0 {
		return nil
	}
	parts := s.splitIntoTurns()
	if len(parts) < 2 || endsWithResult(parts[len(parts)-1]) {
		return nil
	}
	cover := coverAsEnvelope
	if s.newerRules {
		cover = s.cover
	}
	covered, input := cover(parts, limits)
	if covered == 0 {
		return nil
	}
	next := jsonbytes.AppendField([]byte{'{'}, "before", parts[covered][0].ID)
	return append(chat.AppendMessages(jsonbytes.AppendFieldName(next, "messages"), input), '}')
}

// keptFileBytes is the room for the files of the turns that a summary does not cover.
const keptFileBytes = maxFileBytes / 2

// cover returns how many parts the next summary covers, and their messages for the model that writes it. covered is 0 if no summary
// is due. It is for a run that began at [command.LevelConversations] or later: files count too, and long texts are shortened.
func (s ShortConversation) cover(parts [][]*chat.Message, limits SummaryLimits) (covered int, input []*chat.Message) {
	// Some tool results have their files encoded in a string. Decode them, in parts itself, so that they are measured as files.
	for _, part := range parts {
		for i, m := range part {
			part[i] = withResultParts(m)
		}
	}
	// A summary is written before the agent chooses a format. So measure in OpenAI's, but count the files of any format.
	w := promptSizer{providerWriter: providerWriter(EnvelopeOpenAI), anyFormat: true}
	fileBytes := sumOfGroups(w.fileBytes)

	// A summary is due if the conversation has too many characters, or too many bytes in files.
	withinLimit := fittingChars(w, parts, limits.AboveChars)
	if withinLimit == len(parts) && countFitting(slices.All(parts), maxFileBytes, fileBytes) == len(parts) {
		return 0, nil
	}

	// Count the newest parts that stay outside of the summary.
	keptByChars := countFitting(slices.Backward(parts), limits.KeepChars, sumOfGroups(w.chars))
	keptByFiles := countFitting(slices.Backward(parts), keptFileBytes, fileBytes)
	kept := max(1, min(keptByChars, keptByFiles))

	// The summary covers the other parts, as far as they fit into one call of the model, and no open run can still change them.
	candidates := parts[:min(withinLimit, len(parts)-kept)]
	inOneCall := max(1, countFitting(slices.All(candidates), limits.AboveChars, inputChars))
	covered = min(inOneCall, s.countStableParts(parts))
	return covered, summaryInputOf(slices.Concat(parts[:covered]...)).within(limits.AboveChars)
}

// coverAsEnvelope is [ShortConversation.cover] for a run that began earlier, and keeps the rules of that time. It counts only
// characters, and does not shorten texts.
func coverAsEnvelope(parts [][]*chat.Message, limits SummaryLimits) (covered int, input []*chat.Message) {
	w := providerWriter(EnvelopeOpenAI)
	withinLimit := fittingChars(w, parts, limits.AboveChars)
	if withinLimit == len(parts) {
		return 0, nil
	}
	kept := max(1, countFitting(slices.Backward(parts), limits.KeepChars, sumOfGroups(w.chars)))
	covered = max(1, min(withinLimit, len(parts)-kept))
	for _, m := range slices.Concat(parts[:covered]...) {
		if isConversational(m) {
			input = append(input, onlyText(m))
		}
	}
	return covered, input
}

// endsWithResult reports whether the model is in the middle of its turn, as after a tool of the frontend. It then needs the
// reasoning of its calls back, which a summary can remove.
func endsWithResult(msgs []*chat.Message) bool {
	for _, m := range slices.Backward(msgs) {
		if isConversational(m) {
			return m.Role == chat.RoleTool
		}
	}
	return false
}

// countFitting counts the first parts that fit into room. It does not measure the others, which can be most of a long thread.
func countFitting(parts iter.Seq2[int, []*chat.Message], room int, size func(part []*chat.Message) int) (n int) {
	for _, part := range parts {
		if room -= size(part); room < 0 {
			break
		}
		n++
	}
	return n
}

// fittingChars counts how many of the oldest parts fit into room characters. It first tries a cheap upper bound, and measures
// exactly only if that bound is too large.
func fittingChars(w providerMeasure, parts [][]*chat.Message, room int) int {
	if countFitting(slices.All(parts), room, sumOfGroups(w.mostChars)) == len(parts) {
		return len(parts)
	}
	return countFitting(slices.All(parts), room, sumOfGroups(w.chars))
}

// sumOfGroups returns a function that measures a part as a prompt does: by groups, each a message with the results of its calls.
func sumOfGroups(size func(messageGroup) int) func(part []*chat.Message) int {
	return func(part []*chat.Message) int { return total(groupsWith(part, activityGroup), size) }
}

// onlyText returns a copy of a message for the model that writes a summary. Short texts replace its attachments. The copy lacks
// what the limits do not count: signatures, and all metadata except flags that are true, such as "failed".
func onlyText(m *chat.Message) *chat.Message {
	copied := *m
	copied.Encrypted, copied.Meta, copied.Calls = "", chat.Metadata{}, nil
	if m.Kind == chat.ContentJSON {
		copied.SetText(m.PlainText())
	}
	for _, c := range m.Calls {
		copied.Calls = append(copied.Calls, &chat.ToolCall{ID: c.ID, Name: c.Name, Args: c.Args})
	}
	for _, metaField := range m.Meta.Fields {
		if metaField.Value == "true" {
			copied.Meta.Set = true
			copied.Meta.Add(metaField)
		}
	}
	return &copied
}
