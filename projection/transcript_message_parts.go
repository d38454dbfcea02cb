package projection

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Servers and clients write one conversation in several ways. They give messages new ids or none, and put a text and its calls
// into one message or into several. So this file divides a message into the parts that stay the same.

// messagePart identifies the text of a message, one of its calls, or a result.
type messagePart struct {
	role chat.Role
	call string // the producer's id of the call, for a call or its result
	text uint64 // otherwise the hash of the text
}

// partsOf returns the parts of a message. Reasoning and activities have none, because many lists leave them out.
func partsOf(m *chat.Message) (parts []messagePart) {
	switch {
	case m.Role == chat.RoleReasoning || m.Role == chat.RoleActivity || m.IsFromEnvelope():
		return nil
	case m.ToolCallID != "":
		return []messagePart{{role: chat.RoleTool, call: withoutSuffix(jsonbytes.KeyOf(m.ToolCallID))}}
	case len(m.Text) > 0:
		parts = append(parts, textPartOf(m))
	}
	for _, c := range m.Calls {
		parts = append(parts, messagePart{role: m.Role, call: withoutSuffix(jsonbytes.KeyOf(c.ID))})
	}
	return parts
}

// textPartOf ignores the space around a text, which clients trim. It includes the attachments.
func textPartOf(m *chat.Message) messagePart {
	hash := xxhash.New()
	_, _ = hash.WriteString(strings.TrimSpace(m.PlainText()))
	if m.Kind != chat.ContentText {
		parts := scan.Elements(m.Text)
		for part, ok := parts.Next(); ok; part, ok = parts.Next() {
			if !scan.IsString(scan.Field(part, "text")) {
				_, _ = hash.Write(part)
			}
		}
	}
	return messagePart{role: m.Role, text: hash.Sum64()}
}
