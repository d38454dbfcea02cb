package projection

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event/scan"
)

// A tool can return files, such as a screenshot. A summary must count them as files, and not as long texts of base64.

// withResultParts returns a tool's result as its adapter gives it to the model. The adapters for OpenAI Agents and TanStack AI
// store content parts as a JSON text, and mark that text. Other text stays text, whatever it looks like.
func withResultParts(m *message) *message {
	if m.role != roleTool || m.kind != contentText || !hasPartsMark(&m.meta) {
		return m
	}
	list := []byte(m.plainText())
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
	return m.withParts(parts)
}

// hasPartsMark reports whether an adapter has marked a result as a JSON text with content parts.
func hasPartsMark(meta *metadata) bool {
	agents := meta.get("openai-agents")
	return meta.isTrue("runlog.parts") || scan.Member(agents, "parts") != nil || scan.Member(agents, "json") != nil
}

// resultPart converts a part of one of these frameworks to that of AG-UI. It returns nil for another value.
func resultPart(part []byte) json.RawMessage {
	field := func(name string) string {
		if value := scan.Member(part, name); scan.IsString(value) {
			return string(value)
		}
		return ""
	}
	file := func(kind, from, value string) json.RawMessage {
		return fmt.Appendf(nil, `{"type":%q,"source":{"type":%q,"value":%s},"metadata":{"filename":%s}}`, kind, from, value, orEmpty(field("filename")))
	}
	text, address := cmp.Or(field("text"), field("content")), cmp.Or(field("image_url"), field("file_url"), field("file_id"))
	switch kind := decoded(field("type")); {
	case kind == "text" && text != "":
		return textPart(text)
	case kind == "image" && address != "":
		return file("image", "url", address)
	case kind == "file" && address != "":
		return file("document", "url", address)
	case kind == "file" && field("file_data") != "":
		return file("document", "data", field("file_data"))
	case partFields[kind] != nil && scan.IsObject(scan.Member(part, "source")):
		return part
	}
	return nil
}
