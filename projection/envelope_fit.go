package projection

import "slices"

// A conversation can be too long for the size limit of an envelope or a prompt. This file decides which groups are kept. A
// [messageGroup] is one message, followed by the results of its tool calls. "Room" is a number of characters.
//
// It keeps the instructions at the start (only for a provider's format), the newest user message, and as many of the newest groups
// as fit. It can cut the texts of the oldest kept group.

// A part of the limit is reserved for text that runlog adds, such as the note that older messages are left out. Normally that part
// is [explanationChars]. maxNoteChars is the smaller reserve that is enough for a provider's format.
const maxNoteChars = 600

// fit returns the groups to keep. A prompt for a host must include the newest message: see [Packing.ForHost]. If that message does
// not fit, fit tries again with the smaller reserve. If that fails too, it keeps nothing.
func (p Packing) fit(w envelopeWriter, groups []messageGroup) []messageGroup {
	_, isProvider := w.(providerMeasure)
	needsNewest := isProvider && p.ForHost && !p.OlderRun
	for _, reserved := range []int{explanationChars, maxNoteChars} {
		if kept := p.fitInto(w, groups, p.MaxChars-reserved); !needsNewest || newestID(kept) == newestID(groups) {
			return kept
		}
	}
	return nil
}

// newestID returns the id of the last message that is no activity.
func newestID(groups []messageGroup) string {
	for _, g := range slices.Backward(groups) {
		if g.messageCount > 0 {
			return g.messages[len(g.messages)-1].id
		}
	}
	return ""
}

// fitInto returns the groups to keep in room characters.
func (p Packing) fitInto(w envelopeWriter, groups []messageGroup, room int) []messageGroup {
	n := 0
	if provider, isProvider := w.(providerMeasure); isProvider {
		if surelyFit(provider, groups, room) {
			return slices.Clone(groups)
		}
		n, room = fitInstructions(w, groups, room)
	}
	rest := groups[n:]
	currentTurn := sinceUserMessage(rest)
	if pinned := total(currentTurn, func(g messageGroup) int { return g.pinnedChars }); pinned > 0 {
		// Pinned content, such as the files of the newest user message, is always sent. It reduces the room for older groups, but
		// not the room that the current turn needs.
		room = min(room, max(room-pinned, total(currentTurn, w.chars)))
	}
	kept := newestThatFit(w, rest, room)
	// If at most the current turn has fitted, its user message can be missing or cut. Then fit the turn again, that message first.
	if len(currentTurn) > 1 && len(kept) <= len(currentTurn) && !p.OlderRun {
		kept = withUserMessage(w, currentTurn, room)
	}
	return slices.Concat(groups[:n], kept)
}

// fitInstructions counts the groups at the start that are instructions or the summary, as far as they fit into half of the room.
// It also returns the room that is left.
func fitInstructions(w envelopeWriter, groups []messageGroup, room int) (n, left int) {
	for left = room; n < len(groups) && groups[n].staysFirst(); n++ {
		size := w.chars(groups[n])
		if left-size < room/2 {
			break
		}
		left -= size
	}
	return n, left
}

// sinceUserMessage returns the newest message of the user, and the groups after it.
func sinceUserMessage(groups []messageGroup) []messageGroup {
	for i, g := range slices.Backward(groups) {
		if g.messages[0].role == roleUser {
			return groups[i:]
		}
	}
	return nil
}

// withUserMessage fits one turn into room. It keeps the first group, which is the user message, and the newest groups that fit
// beside it. If possible, it reserves room for a shortened last group, because a model would repeat a tool call that it does not see.
func withUserMessage(w envelopeWriter, groups []messageGroup, room int) []messageGroup {
	last := groups[len(groups)-1]
	lastChars := w.chars(last)
	for _, reserved := range []int{w.chars(last.cut(minOlderLength)), w.chars(last.cut(slices.Min(cutLengths))), 0} {
		if userMessage := newestThatFit(w, groups[:1], room-min(reserved, lastChars)); len(userMessage) > 0 {
			return slices.Concat(userMessage, newestThatFit(w, groups[1:], room-w.chars(userMessage[0])))
		}
	}
	return newestThatFit(w, groups, room)
}

// cutLengths contains the lengths to which texts are cut. They are tried in this order until a group fits.
var cutLengths = []int{20_000, 5_000, 2_000, 1_000, 500, 200, 100, 50, 20}

// minOlderLength is the minimum length for texts of an older group. If it must be cut below that, it is omitted.
const minOlderLength = 200

// newestThatFit returns the newest groups that have together at most room characters. The oldest of them can have cut texts.
func newestThatFit(w envelopeWriter, groups []messageGroup, room int) []messageGroup {
	from := len(groups)
	for from > 0 {
		n := w.chars(groups[from-1])
		if n > room {
			break
		}
		room -= n
		from--
	}
	kept := groups[from:]
	if from == 0 {
		return kept
	}
	for _, limit := range cutLengths {
		if len(kept) > 0 && limit < minOlderLength {
			break
		}
		if g := groups[from-1].cut(limit); w.chars(g) <= room {
			return append([]messageGroup{g}, kept...)
		}
	}
	return kept
}
