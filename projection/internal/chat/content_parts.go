package chat

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The content of a message can be a list of parts: texts, images, documents and so on. This file brings such a list into the
// form that transcripts have. The results of tools are converted to parts, attachments of clients before AG-UI 1.0 get the
// current form, and unknown fields are dropped. A part of an unknown type is kept as it was sent. In this, runlog differs from
// AG-UI's own client library, which ignores such a part.

// fieldRule says which values a field of a part or of a source can have.
type fieldRule byte

const (
	unknownField fieldRule = iota
	optionalString
	requiredString
	optionalValue  // any value except null
	requiredSource // an object with [sourceFields]
)

// partFields lists the fields that each type of part can have.
var partFields = map[string]map[string]fieldRule{
	"text":     {"type": optionalString, "id": optionalString, "text": requiredString, "metadata": optionalValue},
	"image":    mediaFields,
	"audio":    mediaFields,
	"video":    mediaFields,
	"document": mediaFields,
}

var mediaFields = map[string]fieldRule{"type": optionalString, "id": optionalString, "source": requiredSource, "metadata": optionalValue}

// sourceFields is like partFields for the source of an attachment.
var sourceFields = map[string]map[string]fieldRule{
	"data": {"type": optionalString, "value": requiredString, "mimeType": requiredString},
	"url":  {"type": optionalString, "value": requiredString, "mimeType": optionalString},
	"file": {"type": optionalString, "value": requiredString, "provider": optionalString, "mimeType": optionalString},
}

// partCheck is the result of checking a part or a source against its allowed fields.
type partCheck uint8

const (
	partValid     partCheck = iota
	partUnknown             // its type is unknown, so it stays as it was sent
	partMalformed           // it becomes a text part with its JSON
)

// normalizedParts returns an array of content parts in the form that transcripts have.
func normalizedParts(raw []byte) []byte {
	raw = event.ContentParts(raw)
	out := append(make([]byte, 0, len(raw)), '[')
	upgrader := binaryPartUpgrader{list: raw}
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if upgraded, isBinary := upgrader.upgrade(v); isBinary {
			// The message has the same attachment in the current form too.
			if upgraded == nil {
				continue
			}
			v = upgraded
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		// If the part turns out to be unknown or malformed, what was appended from start on is replaced.
		start := len(out)
		var check partCheck
		out, check = appendTypedObject(out, v, partFields)
		switch check {
		case partUnknown:
			out = append(out[:start], v...)
		case partMalformed:
			out = append(append(append(out[:start], `{"type":"text","text":`...), jsonbytes.Quote(string(v))...), '}')
		}
	}
	return append(out, ']')
}

// appendTypedObject appends an object with only the fields that kinds allows for its "type".
func appendTypedObject(dst, raw []byte, kinds map[string]map[string]fieldRule) ([]byte, partCheck) {
	if !scan.IsObject(raw) {
		return dst, partMalformed
	}
	typ := scan.Field(raw, "type")
	if !scan.IsString(typ) {
		return dst, partUnknown
	}
	// jsonbytes.KeyBytes decodes a JSON string.
	allowed, ok := kinds[string(jsonbytes.KeyBytes(typ))]
	if !ok {
		return dst, partUnknown
	}
	for name, rule := range allowed { // the order does not matter, only which fields are there
		if (rule == requiredString || rule == requiredSource) && scan.Field(raw, name) == nil {
			return dst, partMalformed
		}
	}
	return appendAllowedFields(dst, raw, allowed)
}

// appendAllowedFields appends an object with only the allowed fields, and checks their values.
func appendAllowedFields(dst, raw []byte, allowed map[string]fieldRule) ([]byte, partCheck) {
	dst = append(dst, '{')
	it := scan.Fields(raw)
	for {
		name, v, ok := it.Next()
		if !ok {
			return append(dst, '}'), partValid
		}
		rule := allowed[string(scan.Text(name))]
		switch rule {
		case unknownField:
			continue
		case optionalString, optionalValue:
			if scan.IsNull(v) {
				continue // an optional field that is null, as producers older than 1.0 write it
			}
		}
		if (rule == optionalString || rule == requiredString) && !scan.IsString(v) {
			return dst, partMalformed
		}
		dst = jsonbytes.AppendFieldName(dst, string(name))
		if rule != requiredSource {
			dst = append(dst, v...)
			continue
		}
		var check partCheck
		if dst, check = appendTypedObject(dst, v, sourceFields); check != partValid {
			return dst, check
		}
	}
}

// ContentParts returns the parts of a message's content in a new list. A plain text has none.
func (m *Message) ContentParts() (parts []json.RawMessage) {
	if m.Kind != ContentJSON {
		return nil
	}
	it := scan.Elements(m.Text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		parts = append(parts, v)
	}
	return parts
}

// WithParts returns a copy with another content. The copy's cached hash is reset to 0, which means "not computed".
func (m *Message) WithParts(parts []json.RawMessage) *Message {
	copied := *m
	copied.Kind, copied.Text, copied.Hash = ContentJSON, export.AppendArray(nil, parts), 0
	return &copied
}

// TextPart returns a content part with a text. text must be a JSON string.
func TextPart(text string) json.RawMessage { return []byte(`{"type":"text","text":` + text + `}`) }

// IsAttachment reports whether a content part is a file, and not a text.
func IsAttachment(part json.RawMessage) bool { return scan.Field(part, "source") != nil }

// IsKnownPart reports whether AG-UI defines this type of content part.
func IsKnownPart(typ string) bool { return partFields[typ] != nil }

// IsKnownSource reports whether AG-UI defines this type of source for an attachment.
func IsKnownSource(typ string) bool { return sourceFields[typ] != nil }
