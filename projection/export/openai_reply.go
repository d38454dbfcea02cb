package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// chatMembers are those that an assistant's message may have in a prompt. Servers add others to their answers, and reject
// them when they come back.
var chatMembers = strings.Fields(`role content name refusal tool_calls
	reasoning reasoning_content reasoning_details reasoning_text reasoning_opaque reasoning_items thinking_blocks
	encrypted_content extra_content thought_signature provider_specific_fields`)

func chatPieces(value []byte) []json.RawMessage {
	m := member(first(value, "body", "choices"), "message")
	if m == nil {
		m = member(first(first(value, "frames"), "choices"), "delta")
	}
	if len(textBody(member(m, "content"))) == 0 && first(m, "tool_calls") == nil {
		return nil // providers reject an empty message
	}
	if first(m, "executed_tools") != nil {
		return nil // a message has no place for built-in tools, but the export has them as calls
	}
	if first(m, "tool_calls") == nil {
		m = without(m, "tool_calls")
	}
	if member(m, "content") == nil {
		m = with(m, "content", []byte("null"))
	}
	return []json.RawMessage{withText(only(m, chatMembers...), "role", "assistant")}
}

func chatShown(m json.RawMessage) ([]byte, []json.RawMessage) {
	return textBody(member(m, "content")), objects(m, "tool_calls")
}

// chatAnswer returns the message of a restored turn.
func chatAnswer(t turn) json.RawMessage {
	if len(t.exchanges) == 0 {
		return t.own.pieces[0]
	}
	calls := make([]json.RawMessage, len(t.exchanges))
	for i, e := range t.exchanges {
		c := withText(without(t.own.calls[i], "index"), "id", e.id)
		if custom := member(c, "custom"); scan.IsObject(custom) && (text(c, "type") == "custom" || !scan.IsObject(member(c, "function"))) {
			calls[i] = with(c, "custom", e.repairCustom(custom))
		} else {
			calls[i] = with(withText(c, "type", cmp.Or(text(c, "type"), "function")), "function", e.repair(member(c, "function")))
		}
	}
	return with(t.own.pieces[0], "tool_calls", array(calls...))
}

// addEmptyReasoning gives the first message of the assistant the field reasoning_content, if an answer of the model has it.
// DeepSeek can require it in all such messages.
func addEmptyReasoning(messages []json.RawMessage, answers []Answer) {
	hasField := func(m json.RawMessage) bool { return body(m, "reasoning_content") != nil }
	at := slices.IndexFunc(messages, func(m json.RawMessage) bool { return roleOf(m) == "assistant" })
	if at >= 0 && !hasField(messages[at]) && slices.ContainsFunc(answers, func(a Answer) bool { return slices.ContainsFunc(a.pieces, hasField) }) {
		messages[at] = withText(messages[at], "reasoning_content", "")
	}
}
