package export

import (
	"encoding/json"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// Gemini and the chat templates of many open models require that the user begins, and that the assistant has replied before the
// next user message. A conversation breaks these rules after a failed or stopped reply, for example. This file repairs it by
// inserting "notes": short placeholder messages.
//
// The formats of Anthropic and Gemini join two user messages instead of adding a note. Anthropic gets no note after thinking that
// it has signed, because the signatures can cover the conversation without the note.

const (
	// openingNote is the first message if a conversation does not begin with the user.
	openingNote = "[The earlier part of the conversation is not available.]"
	// noReplyNote stands for a missing reply.
	noReplyNote = "[The assistant said nothing here.]"
)

// SilenceChars is the most characters that [Options.Alternate] adds for one missing reply: the placeholder with the JSON around it.
const SilenceChars = len(`{"role":"assistant","content":[{"type":"text","text":""}]},{"role":"user","content":[]},`) + len(noReplyNote)

// withMissingTurns adds the opening and the missing replies. note writes a message in the format of the others.
func withMissingTurns(messages []json.RawMessage, note func(role, text string) json.RawMessage) []json.RawMessage {
	out, last := make([]json.RawMessage, 0, len(messages)), ""
	for _, m := range messages {
		role := roleOf(m)
		switch {
		case role == "system" || role == "developer":
			role = last // such a message does not count for the order
		case role != "user" && last == "":
			out = append(out, note("user", openingNote))
		case role == "user" && (last == "user" || last == "tool"):
			out = append(out, note("assistant", noReplyNote))
		}
		out, last = append(out, m), role
	}
	return out
}

// roleOf returns the role of a message in any provider's format. An item of the Responses API can lack a role: a tool's output counts as
// "tool", and all else as "assistant". roleOf reads no further than it must, because texts can be long.
func roleOf(m json.RawMessage) string {
	fields := scan.Fields(m)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		if string(name) == "role" {
			return text(v)
		}
		if string(name) == "type" && strings.HasSuffix(text(v), "_output") {
			return "tool"
		}
	}
	return "assistant"
}

// withJoinedReplies joins the neighbouring messages of the assistant, for Chat Completions. If that would lose something, such as
// the reasoning of the first one, a note of the user stands between them.
func withJoinedReplies(messages []json.RawMessage) []json.RawMessage {
	out, from := make([]json.RawMessage, 0, len(messages)), 0
	// messages[from:i+1] become one message. The loop extends this range while the next reply can be joined without a loss.
	for i, m := range messages {
		nextIsReplyToo := i+1 < len(messages) && roleOf(m) == "assistant" && roleOf(messages[i+1]) == "assistant"
		if nextIsReplyToo && isOnlyText(m) && !scan.IsArray(field(messages[i+1], "content")) {
			continue
		}
		out, from = append(out, joined(messages[from:i+1])), i+1
		if nextIsReplyToo {
			out = append(out, chatText("user", "[The user said nothing here.]"))
		}
	}
	return out
}

// isOnlyText reports whether a message has nothing but a role and a string as its content. Fields that are null do not count.
func isOnlyText(m json.RawMessage) bool {
	fields := scan.Fields(m)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		if isText := string(name) == "content" && scan.IsString(v); !isText && string(name) != "role" && !scan.IsNull(v) {
			return false
		}
	}
	return true
}

// joined returns the last message with the texts of all.
func joined(messages []json.RawMessage) json.RawMessage {
	if len(messages) == 1 {
		return messages[0]
	}
	var all []byte
	for _, m := range messages {
		content := stringBody(m, "content")
		if len(all) > 0 && len(content) > 0 {
			all = append(all, `\n\n`...)
		}
		all = append(all, content...)
	}
	return withField(messages[len(messages)-1], "content", quoted(all))
}
