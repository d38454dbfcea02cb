package projection

import "slices"

// This file decides which message groups an envelope or a prompt keeps within its limit. It keeps the instructions at the start,
// the newest message of the user, and as many of the newest groups as fit. It can cut the texts of the oldest kept group.

// maxNoteChars is the part of [explanationChars] that the notes for a provider need at most.
const maxNoteChars = 600

// fit returns the groups to keep. If a host needs the newest group and that has no room, fit reserves less for the notes and
// tries again. If that fails too, it keeps nothing.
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
	if pinned := total(currentTurn, func(g messageGroup) int { return g.pinnedChars }); pinned > 0 { // pinned content takes only the room of older groups
		room = min(room, max(room-pinned, total(currentTurn, w.chars)))
	}
	kept := newestThatFit(w, rest, room)
	// If at most the current turn is kept, the user's message can be missing or cut. Then it gets its room first.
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

// withUserMessage keeps the first group, which is the user's message, and the newest groups that fit beside it. If possible, it
// reserves room for a short form of the last group, because a model would repeat a call that it does not see.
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
