package prompt

import (
	"slices"

	"github.com/runlog/runlog/projection/internal/chat"
)

// This file truncates a conversation that is too long for a model's prompt, or for the input of a new run. It keeps or omits whole
// groups: a [messageGroup] is one message, followed by the results of its tool calls. For example:
//
//	system, user, reply, user, call+result, call+result, call+result
//	kept    -     -      kept  -            cut texts    kept
//
// The groups get room, which is a number of characters, in this order:
//
//  1. The instructions at the start, up to half of the room. This applies only to a model provider's format.
//  2. The newest user message.
//  3. As many of the newest groups as fit. The oldest of them can have cut texts.
//
// The [envelopeWriter] w measures a group in the format of the output. For a provider's format, it is also a [providerMeasure].

// maxNoteChars is enough room for the note that older messages are left out, in a provider's format.
const maxNoteChars = 600

// fit returns the groups to keep. It reserves a part of the limit for the text that runlog adds: first explanationChars, which is
// enough for any format, and less only if the newest message needs the room.
func (p Packing) fit(w envelopeWriter, groups []messageGroup) []messageGroup {
	for _, reserved := range [...]int{explanationChars, maxNoteChars} {
		kept := p.fitInto(w, groups, p.MaxChars-reserved)
		if !p.requiresNewestMessage(w) || newestID(kept) == newestID(groups) {
			return kept
		}
	}
	return nil
}

// requiresNewestMessage reports whether it is better to keep nothing than to lose the newest message. That is so if a host sends the
// result to a model, which would repeat a tool call that it does not see. An OlderRun began before this rule, and keeps its prompt.
func (p Packing) requiresNewestMessage(w envelopeWriter) bool {
	_, isProvider := w.(providerMeasure)
	return isProvider && p.ForHost && !p.OlderRun
}

// fitInto returns the groups to keep in room characters.
func (p Packing) fitInto(w envelopeWriter, groups []messageGroup, room int) []messageGroup {
	var instructions []messageGroup
	if provider, isProvider := w.(providerMeasure); isProvider {
		if surelyFit(provider, groups, room) {
			return slices.Clone(groups)
		}
		instructions, room = fitInstructions(w, groups, room)
	}
	conversation := groups[len(instructions):]
	currentTurn := sinceUserMessage(conversation)
	room = roomBesidePinned(w, currentTurn, room)
	kept := newestThatFit(w, conversation, room)
	// If kept does not reach back beyond the current turn, its user message is missing, or is the oldest kept group and may be cut.
	mayLackUserMessage := len(currentTurn) > 1 && len(kept) <= len(currentTurn)
	if mayLackUserMessage && !p.OlderRun { // an OlderRun began before rule 2
		kept = fitTurn(w, currentTurn, room)
	}
	return slices.Concat(instructions, kept)
}

// fitInstructions returns the groups at the start that are instructions or the summary, as far as they fit into half of the room.
func fitInstructions(w envelopeWriter, groups []messageGroup, room int) (kept []messageGroup, roomLeft int) {
	roomLeft = room
	for i, group := range groups {
		if !group.staysFirst() {
			return groups[:i], roomLeft
		}
		size := w.chars(group)
		if roomLeft-size < room/2 {
			return groups[:i], roomLeft
		}
		roomLeft -= size
	}
	return groups, roomLeft
}

// roomBesidePinned subtracts the pinned content, which is always sent, such as the files of the newest user message. That reduces the
// room for older groups, but never the room that the current turn needs.
func roomBesidePinned(w envelopeWriter, currentTurn []messageGroup, room int) int {
	pinned := total(currentTurn, func(g messageGroup) int { return g.pinnedChars })
	if pinned <= 0 {
		return room
	}
	neededByTurn := min(room, total(currentTurn, w.chars))
	return max(room-pinned, neededByTurn)
}

// fitTurn keeps the user message with which a turn begins, and the newest groups that fit beside it. If possible, it reserves room
// for a shortened last group, because a model would repeat a tool call that it does not see.
func fitTurn(w envelopeWriter, turn []messageGroup, room int) []messageGroup {
	userMessage, replies, last := turn[:1], turn[1:], turn[len(turn)-1]
	uncutChars := w.chars(last)
	readableChars := w.chars(last.cut(minOlderLength))
	shortestChars := w.chars(last.cut(slices.Min(cutLengths)))
	// Reserve less and less for the last group, until the user message fits: enough for texts of minOlderLength, then for the
	// shortest cut, then nothing. The reserve is never more than the whole group needs.
	for _, reserved := range []int{readableChars, shortestChars, 0} {
		kept := newestThatFit(w, userMessage, room-min(reserved, uncutChars))
		if len(kept) > 0 {
			return slices.Concat(kept, newestThatFit(w, replies, room-w.chars(kept[0])))
		}
	}
	return newestThatFit(w, turn, room)
}

// cutLengths contains the lengths to which texts are cut. They are tried in this order until a group fits.
var cutLengths = []int{20_000, 5_000, 2_000, 1_000, 500, 200, 100, 50, 20}

// minOlderLength is the minimum length for texts of an older group. If it must be cut below that, it is omitted.
const minOlderLength = 200

// newestThatFit returns the newest groups that have together at most room characters. The oldest of them can have cut texts.
func newestThatFit(w envelopeWriter, groups []messageGroup, room int) []messageGroup {
	for i, group := range slices.Backward(groups) {
		size := w.chars(group)
		if size > room {
			return prependCut(w, group, groups[i+1:], room)
		}
		room -= size
	}
	return groups
}

// prependCut cuts the texts of a group until it fits into room, and puts it before the newer groups. If it never fits, it is omitted.
func prependCut(w envelopeWriter, group messageGroup, newer []messageGroup, room int) []messageGroup {
	for _, length := range cutLengths {
		if len(newer) > 0 && length < minOlderLength {
			break
		}
		if shortened := group.cut(length); w.chars(shortened) <= room {
			return append([]messageGroup{shortened}, newer...)
		}
	}
	return newer
}

// sinceUserMessage returns the newest message of the user, and the groups after it.
func sinceUserMessage(groups []messageGroup) []messageGroup {
	for i, g := range slices.Backward(groups) {
		if g.messages[0].Role == chat.RoleUser {
			return groups[i:]
		}
	}
	return nil
}

// newestID returns the id of the last message that is no activity. The group of an activity has a messageCount of 0.
func newestID(groups []messageGroup) string {
	for _, g := range slices.Backward(groups) {
		if g.messageCount > 0 {
			return g.messages[len(g.messages)-1].ID
		}
	}
	return ""
}
