package projection

import (
	"slices"
	"strconv"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The messages of an input or a snapshot can lack ids, as in an old chat with only "role" and "content". Such a message is
// "unnamed". This file gives it an id, and decides by its content whether the conversation has it already.

func isUnnamed(m *chat.Message) bool { return len(m.ID) <= len(`""`) && !m.IsFromEnvelope() }

func isInstruction(m *chat.Message) bool {
	return m.Role == chat.RoleSystem || m.Role == chat.RoleDeveloper
}

// nameMessages gives an id to each unnamed message of a list. From an input, it removes those that are not new.
func nameMessages(list []*chat.Message, snapshot bool, conv *conversation, ids *uniqueIDs) []*chat.Message {
	if ids.level15 || !slices.ContainsFunc(list, isUnnamed) {
		return list
	}
	instructions, hasResult := conv.instructionsAndResults()
	repeated := repeatedMessages(list, conv, ids)
	var named []*chat.Message
	for i, m := range list {
		if !isUnnamed(m) {
			named = append(named, m)
			continue
		}
		// A repeated message uses up its number, too. So a new one has the same id in the transcript of its run and of its thread.
		id := nextListedID(ids)
		isNew := i >= repeated && !hasOnlyWithdrawnParts(m, ids)
		switch {
		case m.ToolCallID != "":
			isNew = !hasResult[jsonbytes.KeyOf(m.ToolCallID)]
		case isInstruction(m):
			equal := instructions[textPartOf(m)]
			if equal != nil && equal.Untrusted() {
				inheritUntrusted(m, equal)
			}
			isNew = (i >= repeated || equal == nil) && !hasOnlyWithdrawnParts(m, ids)
		}
		if snapshot || isNew {
			m.ID = jsonbytes.Quote(ids.addListedMessage(id, chat.RoleNone, snapshot))
			named = append(named, m)
		}
	}
	return named
}

// instructionsAndResults returns the instructions by their texts, and the calls that have a result. Of equal instructions, it
// prefers an untrusted one.
func (c *conversation) instructionsAndResults() (instructions map[messagePart]*chat.Message, hasResult map[string]bool) {
	for e := c.head; e != nil; e = e.next {
		switch m := e.msg; {
		case m.ToolCallID != "":
			put(&hasResult, jsonbytes.KeyOf(m.ToolCallID), true)
		case isInstruction(m) && (m.Untrusted() || instructions[textPartOf(m)] == nil):
			put(&instructions, textPartOf(m), m)
		}
	}
	return instructions, hasResult
}

// repeatedMessages returns how many messages at the beginning of a list can repeat the conversation. The list must begin with the
// whole conversation, because a user can say the same again. Only its first instructions count without that.
func repeatedMessages(list []*chat.Message, conv *conversation, ids *uniqueIDs) int {
	instructions := slices.IndexFunc(list, func(m *chat.Message) bool { return !isInstruction(m) })
	if instructions < 0 {
		return len(list)
	}
	rest := partCursor{entry: conv.head}
	for i := instructions; i < len(list); i++ {
		if rest.isAtEnd() {
			return i
		}
		for _, part := range comparedParts(list[i]) {
			if !isWithdrawnPart(part, ids) && rest.skipCallsBefore(part) {
				return i
			}
			if !rest.skip(part) && !isWithdrawnPart(part, ids) {
				return instructions
			}
		}
	}
	if rest.isAtEnd() {
		return len(list)
	}
	return instructions
}

// comparedParts leaves out results, because a client can add one to any earlier call, and instructions, because they can have the
// time of each turn.
func comparedParts(m *chat.Message) []messagePart {
	if m.ToolCallID != "" || isInstruction(m) {
		return nil
	}
	return partsOf(m)
}

// partCursor goes through the texts and calls of a conversation.
type partCursor struct {
	parts []messagePart // the rest of the current message
	entry *entry        // the next message
}

func (c *partCursor) isAtEnd() bool {
	for len(c.parts) == 0 && c.entry != nil {
		c.parts, c.entry = comparedParts(c.entry.msg), c.entry.next
	}
	return len(c.parts) == 0
}

// skipCallsBefore moves past the next calls if part is a text, because many clients keep only texts. It reports whether nothing
// follows those calls.
func (c *partCursor) skipCallsBefore(part messagePart) (isAtEnd bool) {
	for part.call == "" && !c.isAtEnd() && c.parts[0].call != "" {
		c.parts = c.parts[1:]
		isAtEnd = c.isAtEnd()
	}
	return isAtEnd
}

// skip moves on if the next part is this one, and reports whether it is.
func (c *partCursor) skip(part messagePart) bool {
	if c.isAtEnd() || c.parts[0] != part {
		return false
	}
	c.parts = c.parts[1:]
	return true
}

// recordWithdrawnText lets [isWithdrawnPart] recognise the text of a message without its id.
func recordWithdrawnText(m *chat.Message, ids *uniqueIDs) {
	if m.Role != chat.RoleUser { // a user can send the same text again
		ids.withdraw(messageIDs, textPartOf(m).key())
	}
}

// key returns a text that no id can have.
func (p messagePart) key() string {
	return jsonbytes.AbsentID + string(rune(p.role)) + strconv.FormatUint(p.text, 36)
}

func isWithdrawnPart(part messagePart, ids *uniqueIDs) bool {
	if part.call != "" {
		return ids.isWithdrawn(callIDs, ids.latest(callIDs, part.call))
	}
	return ids.isWithdrawn(messageIDs, part.key())
}

func hasOnlyWithdrawnParts(m *chat.Message, ids *uniqueIDs) bool {
	parts := partsOf(m)
	if m.Role == chat.RoleReasoning {
		parts = []messagePart{textPartOf(m)}
	}
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(part messagePart) bool { return !isWithdrawnPart(part, ids) })
}
