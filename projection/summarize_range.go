package projection

import (
	"iter"
	"slices"
)

// SummaryLimits says when a conversation needs a summary.
type SummaryLimits struct {
	// AboveChars is the most that a conversation may have without a further summary. 0 means no limit.
	AboveChars int
	// KeepChars is the room for the newest turns, which the summary does not cover.
	KeepChars int
}

// NextSummary returns what the next summary must cover, or nil if none is due. The JSON object has the members before, for the
// event of the summary, and messages, for the model that writes it.
func (s ShortConversation) NextSummary(limits SummaryLimits) []byte {
	if limits.AboveChars == 0 {
		return nil
	}
	parts := s.betweenCuts()
	if len(parts) < 2 || endsWithResult(parts[len(parts)-1]) {
		return nil
	}
	cover := coverAsEnvelope
	if s.weighed {
		cover = s.cover
	}
	covered, input := cover(parts, limits)
	if covered == 0 {
		return nil
	}
	next := appendMember([]byte{'{'}, "before", parts[covered][0].id)
	return append(appendMessages(appendName(next, "messages"), input), '}')
}

// keptFileBytes is the room for the files of the turns that a summary does not cover.
const keptFileBytes = maxFileBytes / 2

// cover returns how many parts the next summary covers, and their messages for the model that writes it.
func (s ShortConversation) cover(parts [][]*message, limits SummaryLimits) (covered int, input []*message) {
	for _, part := range parts {
		for i, m := range part {
			part[i] = withResultParts(m)
		}
	}
	w := scale{providerWriter: providerWriter(EnvelopeOpenAI), anyFormat: true}
	fileBytes := func(part []*message) int {
		if !slices.ContainsFunc(part, func(m *message) bool { return m.kind > contentText }) {
			return 0
		}
		return ofTurns(w.fileBytes)(part)
	}
	withinLimit := fittingChars(w, parts, limits.AboveChars)
	if withinLimit == len(parts) && fitting(slices.All(parts), maxFileBytes, fileBytes) == len(parts) {
		return 0, nil
	}
	keptByChars := fitting(slices.Backward(parts), limits.KeepChars, ofTurns(w.chars))
	keptByFiles := fitting(slices.Backward(parts), keptFileBytes, fileBytes)
	kept := max(1, min(keptByChars, keptByFiles))
	older := parts[:min(withinLimit, len(parts)-kept)]
	inOneCall := max(1, fitting(slices.All(older), limits.AboveChars, inputChars))
	covered = min(inOneCall, s.settled(parts))
	return covered, summaryInputOf(slices.Concat(parts[:covered]...)).within(limits.AboveChars)
}

// coverAsEnvelope is [ShortConversation.cover] with the rules of [Summarized].
func coverAsEnvelope(parts [][]*message, limits SummaryLimits) (covered int, input []*message) {
	w := providerWriter(EnvelopeOpenAI)
	if covered = fittingChars(w, parts, limits.AboveChars); covered == len(parts) {
		return 0, nil
	}
	kept := max(1, fitting(slices.Backward(parts), limits.KeepChars, ofTurns(w.chars)))
	covered = max(1, min(covered, len(parts)-kept))
	for _, m := range slices.Concat(parts[:covered]...) {
		if m.isSpoken() {
			input = append(input, m.onlyText())
		}
	}
	return covered, input
}

// endsWithResult reports whether the model is in the middle of its turn, as after a tool of the page. It then needs the reasoning
// of its calls back, which a summary can remove.
func endsWithResult(msgs []*message) bool {
	for _, m := range slices.Backward(msgs) {
		if m.isSpoken() {
			return m.role == roleTool
		}
	}
	return false
}

// betweenCuts divides the conversation before the messages of the user. The first part has the previous summary and one whole
// turn, so each summary makes progress. The last part has the question, which can be several messages of one input.
func (s ShortConversation) betweenCuts() (parts [][]*message) {
	msgs := s.Transcript.(*transcriptFold).history()
	var cuts []int
	seen := map[string]bool{absentID: true} // a summary can only name the first message with an id
	for i, m := range msgs {
		if m.role == roleUser && !m.isSummary && m.sub == "" && !seen[keyOf(m.id)] {
			cuts = append(cuts, i)
		}
		seen[keyOf(m.id)] = true
	}
	for n := len(cuts) - 1; n > 0 && cuts[n-1]+1 == cuts[n] && s.whole.runOf(msgs[cuts[n-1]]) == s.whole.runOf(msgs[cuts[n]]); n-- {
		cuts = cuts[:n]
	}
	from := 0
	for _, cut := range cuts[min(1, len(cuts)):] {
		parts, from = append(parts, msgs[from:cut]), cut
	}
	return append(parts, msgs[from:])
}

// fitting counts the first parts that fit into room. It does not measure the others, which can be most of a long thread.
func fitting(parts iter.Seq2[int, []*message], room int, size func(part []*message) int) (n int) {
	for _, part := range parts {
		if room -= size(part); room < 0 {
			break
		}
		n++
	}
	return n
}

// fittingChars is fitting for the characters of the oldest parts. It converts no text if all parts surely fit.
func fittingChars(w providerMeasure, parts [][]*message, room int) int {
	if fitting(slices.All(parts), room, ofTurns(w.mostChars)) == len(parts) {
		return len(parts)
	}
	return fitting(slices.All(parts), room, ofTurns(w.chars))
}

// ofTurns returns a function that adds up the sizes of a part's turns.
func ofTurns(size func(turn) int) func(part []*message) int {
	return func(part []*message) int { return total(turnsWith(part, activityTurn), size) }
}

// onlyText returns a copy with notes in place of attachments. It lacks what the limits do not count: signatures, and all
// metadata except marks such as "failed".
func (m *message) onlyText() *message {
	own := *m
	own.encrypted, own.meta, own.calls = "", metadata{}, nil
	if m.kind == contentJSON {
		own.setText(m.plain())
	}
	for _, c := range m.calls {
		own.calls = append(own.calls, &call{id: c.id, name: c.name, args: c.args})
	}
	for _, mark := range m.meta.members {
		if mark.value == "true" {
			own.meta.set = true
			own.meta.add(mark)
		}
	}
	return &own
}
