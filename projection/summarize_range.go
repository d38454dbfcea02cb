package projection

import (
	"iter"
	"slices"
)

// In a long chat, a model writes a summary that replaces the older messages in later prompts. A [ShortConversation] is the chat
// after that replacement. This file decides whether a new summary is due, and which messages it covers. It divides the
// conversation into parts, which are about one turn each. A summary covers the oldest parts, and never the newest one.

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
	// A run from event.LevelConversations on has newerRules (set by [SummarizedBranch]): files count, too, and long texts are
	// shortened. An older run counts only characters.
	cover := coverAsEnvelope
	if s.newerRules {
		cover = s.cover
	}
	covered, input := cover(parts, limits)
	if covered == 0 {
		return nil
	}
	next := appendField([]byte{'{'}, "before", parts[covered][0].id)
	return append(appendMessages(appendFieldName(next, "messages"), input), '}')
}

// keptFileBytes is the room for the files of the turns that a summary does not cover.
const keptFileBytes = maxFileBytes / 2

// cover returns how many parts the next summary covers, and their messages for the model that writes it. covered is 0 if no summary
// is due. One is due if the conversation has too many characters, or too many bytes in files.
func (s ShortConversation) cover(parts [][]*message, limits SummaryLimits) (covered int, input []*message) {
	// Some tool results have their files encoded in a string. Decode them, in parts itself, so that they are measured as files.
	for _, part := range parts {
		for i, m := range part {
			part[i] = withResultParts(m)
		}
	}
	// w measures messages as a prompt in OpenAI's format would have them, but counts the files of any format.
	// The reason: a summary is written before the agent chooses a format.
	w := promptSizer{providerWriter: providerWriter(EnvelopeOpenAI), anyFormat: true}
	fileBytes := func(part []*message) int {
		// A message without content, or with only a text, has no files.
		if !slices.ContainsFunc(part, func(m *message) bool { return m.kind > contentText }) {
			return 0
		}
		return sumOfGroups(w.fileBytes)(part)
	}
	withinLimit := fittingChars(w, parts, limits.AboveChars)
	if withinLimit == len(parts) && countFitting(slices.All(parts), maxFileBytes, fileBytes) == len(parts) {
		return 0, nil
	}
	// Count the newest parts that stay outside of the summary.
	keptByChars := countFitting(slices.Backward(parts), limits.KeepChars, sumOfGroups(w.chars))
	keptByFiles := countFitting(slices.Backward(parts), keptFileBytes, fileBytes)
	kept := max(1, min(keptByChars, keptByFiles))
	// The summary can cover the parts before the kept ones, as far as they fit into AboveChars.
	older := parts[:min(withinLimit, len(parts)-kept)]
	// The input of the summary must fit into one call of the model. And it must end before the first part that an open run can
	// still change.
	inOneCall := max(1, countFitting(slices.All(older), limits.AboveChars, inputChars))
	covered = min(inOneCall, s.countStableParts(parts))
	return covered, summaryInputOf(slices.Concat(parts[:covered]...)).within(limits.AboveChars)
}

// coverAsEnvelope is [ShortConversation.cover] for older runs, which keep the rules of [Summarized]. It counts characters as in
// an envelope, the shortened transcript that a new run gets. It has no budget for files, and does not shorten texts.
func coverAsEnvelope(parts [][]*message, limits SummaryLimits) (covered int, input []*message) {
	w := providerWriter(EnvelopeOpenAI)
	if covered = fittingChars(w, parts, limits.AboveChars); covered == len(parts) {
		return 0, nil
	}
	kept := max(1, countFitting(slices.Backward(parts), limits.KeepChars, sumOfGroups(w.chars)))
	covered = max(1, min(covered, len(parts)-kept))
	for _, m := range slices.Concat(parts[:covered]...) {
		if m.isConversational() {
			input = append(input, m.onlyText())
		}
	}
	return covered, input
}

// endsWithResult reports whether the model is in the middle of its turn, as after a tool of the frontend. It then needs the
// reasoning of its calls back, which a summary can remove.
func endsWithResult(msgs []*message) bool {
	for _, m := range slices.Backward(msgs) {
		if m.isConversational() {
			return m.role == roleTool
		}
	}
	return false
}

// splitIntoTurns divides the conversation before the messages of the user. The first part has the previous summary and one whole
// turn, so each summary makes progress. The last part has the newest user message, or several if one input has brought them.
func (s ShortConversation) splitIntoTurns() (parts [][]*message) {
	msgs := s.Transcript.(*transcriptFold).history()
	// cuts has the indexes of the user messages at which a part can begin.
	var cuts []int
	seen := map[string]bool{absentID: true} // the keys of the ids so far, and the key for "no id"
	for i, m := range msgs {
		// A summary names its end by a message's id. So a cut needs an id, and one that no earlier message has.
		if m.role == roleUser && !m.isSummary && m.subagent == "" && !seen[keyOf(m.id)] {
			cuts = append(cuts, i)
		}
		seen[keyOf(m.id)] = true
	}
	for len(cuts) > 1 { // the last user messages stay together if they are neighbours of one run
		previous, last := cuts[len(cuts)-2], cuts[len(cuts)-1]
		if previous+1 != last || s.fullTranscript.runOf(msgs[previous]) != s.fullTranscript.runOf(msgs[last]) {
			break
		}
		cuts = cuts[:len(cuts)-1]
	}
	from := 0
	// Skip the first cut, so that what comes before the first user message is in one part with the first turn.
	for _, cut := range cuts[min(1, len(cuts)):] {
		parts, from = append(parts, msgs[from:cut]), cut
	}
	return append(parts, msgs[from:])
}

// countFitting counts the first parts that fit into room. It does not measure the others, which can be most of a long thread.
func countFitting(parts iter.Seq2[int, []*message], room int, size func(part []*message) int) (n int) {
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
func fittingChars(w providerMeasure, parts [][]*message, room int) int {
	if countFitting(slices.All(parts), room, sumOfGroups(w.mostChars)) == len(parts) {
		return len(parts)
	}
	return countFitting(slices.All(parts), room, sumOfGroups(w.chars))
}

// sumOfGroups returns a function that adds up the sizes of a part's message groups. A group is a message with the results of its
// tool calls. An activity is a group only if it stands for a file or an unknown item of a reply ([activityGroup]).
func sumOfGroups(size func(messageGroup) int) func(part []*message) int {
	return func(part []*message) int { return total(groupsWith(part, activityGroup), size) }
}

// onlyText returns a copy of a message for the model that writes a summary. Short texts replace its attachments. The copy lacks
// what the limits do not count: signatures, and all metadata except flags that are true, such as "failed".
func (m *message) onlyText() *message {
	copied := *m
	copied.encrypted, copied.meta, copied.calls = "", metadata{}, nil
	if m.kind == contentJSON {
		copied.setText(m.plainText())
	}
	for _, c := range m.calls {
		copied.calls = append(copied.calls, &call{id: c.id, name: c.name, args: c.args})
	}
	for _, metaField := range m.meta.fields {
		if metaField.value == "true" {
			copied.meta.set = true
			copied.meta.add(metaField)
		}
	}
	return &copied
}
