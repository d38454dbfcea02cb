package prompt

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Whether a chat needs a summary depends on its size. A tool can return files, such as a screenshot, and these must count as files
// and not as long texts of base64. But the adapters for OpenAI Agents and TanStack AI store such a result as a string that contains
// JSON, and mark it in the metadata. This file parses that string into AG-UI content parts.

// withResultParts returns a marked tool result with content parts instead of its string, as its adapter gives it to the model. It
// returns every other message unchanged, even if its text looks like content parts.
func withResultParts(m *chat.Message) *chat.Message {
	if m.Role != chat.RoleTool || m.Kind != chat.ContentText || !hasPartsMark(&m.Meta) {
		return m
	}
	list := []byte(m.PlainText())
	if scan.IsObject(list) {
		list = fmt.Appendf(nil, "[%s]", list)
	}
	if !scan.IsArray(list) || !json.Valid(list) {
		return m
	}
	var parts []json.RawMessage
	it := scan.Elements(list)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		part := resultPart(v)
		if part == nil {
			return m
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return m
	}
	return m.WithParts(parts)
}

// hasPartsMark reports whether an adapter has marked a result as a JSON text with content parts.
func hasPartsMark(meta *chat.Metadata) bool {
	agents := meta.Get("openai-agents")
	return meta.IsTrue("runlog.parts") || scan.Field(agents, "parts") != nil || scan.Field(agents, "json") != nil
}

// resultPart converts one content part of OpenAI Agents or TanStack AI to an AG-UI content part. It returns nil for any other value.
func resultPart(part []byte) json.RawMessage {
	// field returns a string field as JSON, with its quotes, or "" if the part has no such string.
	field := func(name string) string {
		if value := scan.Field(part, name); scan.IsString(value) {
			return string(value)
		}
		return ""
	}
	file := func(kind, from, value string) json.RawMessage {
		return fmt.Appendf(nil, `{"type":%q,"source":{"type":%q,"value":%s},"metadata":{"filename":%s}}`, kind, from, value, jsonbytes.OrEmpty(field("filename")))
	}
	text, address := cmp.Or(field("text"), field("content")), cmp.Or(field("image_url"), field("file_url"), field("file_id"))
	switch kind := jsonbytes.Decoded(field("type")); {
	case kind == "text" && text != "":
		return chat.TextPart(text)
	case kind == "image" && address != "":
		return file("image", "url", address)
	case kind == "file" && address != "":
		return file("document", "url", address)
	case kind == "file" && field("file_data") != "":
		return file("document", "data", field("file_data"))
	// The part already has the form of AG-UI: a type that AG-UI defines, and a source.
	case chat.IsKnownPart(kind) && scan.IsObject(scan.Field(part, "source")):
		return part
	}
	return nil
}
