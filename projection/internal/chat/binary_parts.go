package chat

import (
	"bytes"
	"strings"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// binaryPartUpgrader converts the attachments of one message. Clients before AG-UI 1.0 send an attachment as a part of type
// "binary", and the published client converts it to an image, audio, video or document part. So does this type.
// Some hosts send an attachment in both forms. Then the old form is removed.
type binaryPartUpgrader struct {
	list    []byte          // all parts of the message, as a JSON array
	current map[string]bool // the attachments in the current form; nil until it is needed
}

// upgrade returns a binary part in the current form, or nil if the attachment is already there in that form. For other
// parts, and for a part with neither data nor a URL, isBinary is false.
func (a *binaryPartUpgrader) upgrade(part []byte) (upgraded []byte, isBinary bool) {
	// scan.Member returns a field's raw JSON, and jsonbytes.KeyBytes the decoded text of a JSON string.
	if string(jsonbytes.KeyBytes(scan.Field(part, "type"))) != "binary" {
		return nil, false
	}
	mime := scan.Field(part, "mimeType")
	sourceType, value := "data", scan.Field(part, "data")
	if !scan.IsString(mime) {
		return nil, false
	}
	if !isNonEmptyString(value) {
		sourceType, value = "url", scan.Field(part, "url")
	}
	if !isNonEmptyString(value) {
		return nil, false
	}
	kind := "document"
	switch family, _, _ := bytes.Cut(jsonbytes.KeyBytes(mime), []byte("/")); string(family) {
	case "image", "audio", "video":
		kind = string(family)
	}
	file := scan.Field(part, "filename")
	if !isNonEmptyString(file) {
		file = nil
	}
	if a.has(attachmentKey(kind, sourceType, value, mime, file)) {
		return nil, true
	}
	// The new form is {"type":KIND,"source":{"type":"data" or "url","value":…,"mimeType":…},"metadata":{"filename":…}}.
	upgraded = jsonbytes.AppendField([]byte{'{'}, "type", `"`+kind+`"`)
	upgraded = jsonbytes.AppendField(append(jsonbytes.AppendFieldName(upgraded, "source"), '{'), "type", `"`+sourceType+`"`)
	upgraded = append(jsonbytes.AppendFieldName(upgraded, "value"), value...)
	upgraded = append(append(jsonbytes.AppendFieldName(upgraded, "mimeType"), mime...), '}')
	if file != nil {
		upgraded = append(jsonbytes.AppendField(append(jsonbytes.AppendFieldName(upgraded, "metadata"), '{'), "filename", string(file)), '}')
	}
	return append(upgraded, '}'), true
}

// has reports whether the message has the attachment with this key in the current form.
func (a *binaryPartUpgrader) has(key string) bool {
	if a.current == nil {
		a.current = make(map[string]bool)
		it := scan.Elements(a.list)
		for v, ok := it.Next(); ok; v, ok = it.Next() {
			source := scan.Field(v, "source")
			kind, sourceType := string(jsonbytes.KeyBytes(scan.Field(v, "type"))), string(jsonbytes.KeyBytes(scan.Field(source, "type")))
			value, mime := scan.Field(source, "value"), scan.Field(source, "mimeType")
			// An old part without a file name matches any name. So each attachment gets a key without its name, and one with it.
			a.current[attachmentKey(kind, sourceType, value, mime, nil)] = true
			if file := scan.Field(scan.Field(v, "metadata"), "filename"); file != nil {
				a.current[attachmentKey(kind, sourceType, value, mime, file)] = true
			}
		}
	}
	return a.current[key]
}

// attachmentKey returns a key that identifies an attachment. The file name is part of it only if the old form has one.
func attachmentKey(kind, sourceType string, value, mime, file []byte) string {
	return strings.Join([]string{kind, sourceType, string(jsonbytes.KeyBytes(value)), string(jsonbytes.KeyBytes(mime)), string(jsonbytes.KeyBytes(file))}, "\x00")
}

func isNonEmptyString(value []byte) bool { return scan.IsString(value) && len(value) != len(`""`) }
