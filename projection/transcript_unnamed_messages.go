package projection

import (
	"slices"
	"strconv"
)

// The messages of an input or a snapshot can lack ids, as in an old chat with only "role" and "content". Such a message is
// "unnamed". This file gives it an id, and decides by its content whether the conversation has it already.

func (m *message) isUnnamed() bool { return len(m.id) <= len(`""`) && !m.isFromEnvelope() }

func (m *message) isInstruction() bool { return m.role == roleSystem || m.role == roleDeveloper }

// nameMessages gives an id to each unnamed message of a list. From an input, it removes those that are not new.
func (t *transcriptFold) nameMessages(list []*message, snapshot bool) []*message {
	if t.ids.level15 || !slices.ContainsFunc(list, (*message).isUnnamed) {
		return list
	}
	untrusted, hasResult := t.conv.untrustedAndResults()
	repeated := t.repeatedMessages(list)
	var named []*message
	for i, m := range list {
		if !m.isUnnamed() {
			named = append(named, m)
			continue
		}
		// A repeated message uses up its number, too. So a new one has the same id in the transcript of its run and of its thread.
		m.id = quote(t.ids.addUnnamedListed(snapshot))
		if m.isInstruction() && untrusted[m.textPart()] != nil {
			m.inheritUntrusted(untrusted[m.textPart()])
		}
		isNew := i >= repeated && !t.hasOnlyWithdrawnParts(m)
		if m.toolCallID != "" {
			isNew = !hasResult[keyOf(m.toolCallID)]
		}
		if snapshot || isNew {
			named = append(named, m)
		}
	}
	return named
}

// untrustedAndResults returns the untrusted messages by their texts, and the calls that have a result.
func (c *conversation) untrustedAndResults() (untrusted map[messagePart]*message, hasResult map[string]bool) {
	for e := c.head; e != nil; e = e.next {
		switch m := e.msg; {
		case m.toolCallID != "":
			put(&hasResult, keyOf(m.toolCallID), true)
		case m.untrusted():
			put(&untrusted, m.textPart(), m)
		}
	}
	return untrusted, hasResult
}

// repeatedMessages returns how many messages at the beginning of a list repeat the conversation. The list must begin with the whole
// conversation, because a user can say the same again. Only the instructions at the beginning of both count without the rest.
//
// Results are not compared, because a client can add one to any earlier call.
func (t *transcriptFold) repeatedMessages(list []*message) int {
	rest := partCursor{entry: t.conv.head}
	instructions := 0
	for i, m := range list {
		if rest.isAtEnd() {
			return i
		}
		for _, part := range partsBesideResults(m) {
			if !rest.skip(part) && !t.isWithdrawnPart(part) {
				return instructions
			}
		}
		if m.isInstruction() && instructions == i {
			instructions++
		}
	}
	if rest.isAtEnd() {
		return len(list)
	}
	return instructions
}

func partsBesideResults(m *message) []messagePart {
	if m.toolCallID != "" {
		return nil
	}
	return m.parts()
}

// partCursor goes through the texts and calls of a conversation.
type partCursor struct {
	parts []messagePart // the rest of the current message
	entry *entry        // the next message
}

func (c *partCursor) isAtEnd() bool {
	for len(c.parts) == 0 && c.entry != nil {
		c.parts, c.entry = partsBesideResults(c.entry.msg), c.entry.next
	}
	return len(c.parts) == 0
}

// skip moves on if the next part is this one, and reports whether it is.
func (c *partCursor) skip(part messagePart) bool {
	if c.isAtEnd() || c.parts[0] != part {
		return false
	}
	c.parts = c.parts[1:]
	return true
}

// recordWithdrawnText lets [transcriptFold.isWithdrawnPart] recognise the text of a message without its id.
func (t *transcriptFold) recordWithdrawnText(m *message) {
	if m.role != roleUser { // a user can send the same text again
		t.ids.withdraw(messageIDs, m.textPart().key())
	}
}

// key returns a text that no id can have.
func (p messagePart) key() string {
	return absentID + string(rune(p.role)) + strconv.FormatUint(p.text, 36)
}

func (t *transcriptFold) isWithdrawnPart(part messagePart) bool {
	if part.call != "" {
		return t.ids.isWithdrawn(callIDs, t.ids.latest(callIDs, part.call))
	}
	return t.ids.isWithdrawn(messageIDs, part.key())
}

func (t *transcriptFold) hasOnlyWithdrawnParts(m *message) bool {
	parts := m.parts()
	if m.role == roleReasoning {
		parts = []messagePart{m.textPart()}
	}
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(part messagePart) bool { return !t.isWithdrawnPart(part) })
}
