package projection

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Servers and clients write one conversation in several ways. They give messages new ids or none, and put a text and its calls
// into one message or into several. So this file divides a message into the parts that stay the same.

// messagePart identifies the text of a message, one of its calls, or a result.
type messagePart struct {
	role role
	call string // the producer's id of the call, for a call or its result
	text uint64 // otherwise the hash of the text
}

// parts returns the parts of a message. Reasoning and activities have none, because many lists leave them out.
func (m *message) parts() (parts []messagePart) {
	switch {
	case m.role == roleReasoning || m.role == roleActivity || m.isFromEnvelope():
		return nil
	case m.toolCallID != "":
		return []messagePart{{role: roleTool, call: withoutSuffix(jsonbytes.KeyOf(m.toolCallID))}}
	case len(m.text) > 0:
		parts = append(parts, m.textPart())
	}
	for _, c := range m.calls {
		parts = append(parts, messagePart{role: m.role, call: withoutSuffix(jsonbytes.KeyOf(c.id))})
	}
	return parts
}

// textPart ignores the space around a text, which clients trim. It includes the attachments.
func (m *message) textPart() messagePart {
	hash := xxhash.New()
	_, _ = hash.WriteString(strings.TrimSpace(m.plainText()))
	if m.kind != contentText {
		parts := scan.Elements(m.text)
		for part, ok := parts.Next(); ok; part, ok = parts.Next() {
			if !scan.IsString(scan.Field(part, "text")) {
				_, _ = hash.Write(part)
			}
		}
	}
	return messagePart{role: m.role, text: hash.Sum64()}
}
