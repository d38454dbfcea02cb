package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// A transcript lacks parts of a model's reply, such as the provider's own reasoning fields. So a later prompt for the same model gets the
// original reply from its step record instead. This is called restoring the reply: see [Reply]. This file does it for Chat Completions,
// where a reply has only one "piece": the assistant message. A record has the response's "body", or the "frames" of a streamed response.

// chatFields are the fields that an assistant's message may have in a prompt. Servers add others to their replies, and reject
// them when they come back.
var chatFields = strings.Fields(`role content name refusal tool_calls
	reasoning reasoning_content reasoning_details reasoning_text reasoning_opaque reasoning_items thinking_blocks
	encrypted_content extra_content thought_signature provider_specific_fields`)

// chatPieces returns the one message of a stored reply, or nil if it cannot be restored.
func chatPieces(value []byte) []json.RawMessage {
	m := field(firstObject(value, "body", "choices"), "message")
	if m == nil {
		// The host has joined the deltas of the stream before it stored them, so the first frame has the whole message.
		m = field(firstObject(firstObject(value, "frames"), "choices"), "delta")
	}
	if len(textBody(field(m, "content"))) == 0 && firstObject(m, "tool_calls") == nil {
		return nil // providers reject an empty message
	}
	if firstObject(m, "executed_tools") != nil {
		return nil // a message has no field for built-in tools, but the export has them as calls
	}
	// The message has no calls, but can have the field with null or an empty list.
	if firstObject(m, "tool_calls") == nil {
		m = withoutFields(m, "tool_calls")
	}
	if field(m, "content") == nil {
		m = withField(m, "content", []byte("null"))
	}
	return []json.RawMessage{withText(onlyFields(m, chatFields...), "role", "assistant")}
}

// chatVisible returns the text and the tool calls of a message, which is what the transcript shows of it: see [formatSpec.visible].
func chatVisible(m json.RawMessage) ([]byte, []json.RawMessage) {
	return textBody(field(m, "content")), objects(m, "tool_calls")
}

// chatReply returns the assistant message of a restored reply. g is that reply, and g.exchanges has each of its tool calls with
// its result. The message's calls get their ids, names and arguments from there, where they were cleaned so that the provider
// accepts them.
func chatReply(g messageGroup) json.RawMessage {
	if len(g.exchanges) == 0 {
		return g.original.pieces[0]
	}
	calls := make([]json.RawMessage, len(g.exchanges))
	for i, e := range g.exchanges {
		c := withText(withoutFields(g.original.calls[i], "index"), "id", e.id)
		// A custom tool takes free text instead of JSON arguments. A call that has both fields is a function call, unless its
		// type is "custom".
		if custom := field(c, "custom"); scan.IsObject(custom) && (text(c, "type") == "custom" || !scan.IsObject(field(c, "function"))) {
			calls[i] = withField(c, "custom", e.repairCustom(custom))
		} else {
			calls[i] = withField(withText(c, "type", cmp.Or(text(c, "type"), "function")), "function", e.repair(field(c, "function")))
		}
	}
	return withField(g.original.pieces[0], "tool_calls", array(calls...))
}

// addEmptyReasoning adds an empty reasoning_content to the first assistant message, if any stored reply has that field. After a summary,
// that message can be runlog's own, and DeepSeek can require the field in all assistant messages.
func addEmptyReasoning(messages []json.RawMessage, replies []Reply) {
	hasField := func(m json.RawMessage) bool { return stringBody(m, "reasoning_content") != nil }
	at := slices.IndexFunc(messages, func(m json.RawMessage) bool { return roleOf(m) == "assistant" })
	if at >= 0 && !hasField(messages[at]) && slices.ContainsFunc(replies, func(a Reply) bool { return slices.ContainsFunc(a.pieces, hasField) }) {
		messages[at] = withText(messages[at], "reasoning_content", "")
	}
}
