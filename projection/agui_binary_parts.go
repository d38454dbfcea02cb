package projection

import (
	"bytes"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// attachments converts the "binary" parts of clients before AG-UI 1.0 to the form that the published client gives them.
// Some hosts send an attachment in both forms. Then the old form is removed.
type attachments struct {
	list []byte          // all parts
	new  map[string]bool // the attachments in the current form; nil until it is needed
}

// upgrade returns a binary part in the current form, or nil if the attachment is already there in that form. For other
// parts, and for a part with neither data nor a URL, old is false.
func (a *attachments) upgrade(part []byte) (upgraded []byte, old bool) {
	if string(keyBytes(scan.Member(part, "type"))) != "binary" {
		return nil, false
	}
	mime := scan.Member(part, "mimeType")
	from, value := "data", scan.Member(part, "data")
	if !scan.IsString(mime) {
		return nil, false
	}
	if !scan.IsString(value) || len(value) == 2 {
		from, value = "url", scan.Member(part, "url")
	}
	if !scan.IsString(value) || len(value) == 2 {
		return nil, false
	}
	kind := "document"
	if family, _, _ := bytes.Cut(keyBytes(mime), []byte("/")); string(family) == "image" || string(family) == "audio" || string(family) == "video" {
		kind = string(family)
	}
	file := scan.Member(part, "filename")
	if !scan.IsString(file) || len(file) == 2 {
		file = nil
	}
	if a.has(attachmentKey(kind, from, value, mime, file)) {
		return nil, true
	}
	upgraded = appendMember([]byte{'{'}, "type", `"`+kind+`"`)
	upgraded = appendMember(append(appendName(upgraded, "source"), '{'), "type", `"`+from+`"`)
	upgraded = append(appendName(upgraded, "value"), value...)
	upgraded = append(append(appendName(upgraded, "mimeType"), mime...), '}')
	if file != nil {
		upgraded = append(appendMember(append(appendName(upgraded, "metadata"), '{'), "filename", string(file)), '}')
	}
	return append(upgraded, '}'), true
}

func (a *attachments) has(key string) bool {
	if a.new == nil {
		a.new = make(map[string]bool)
		it := scan.Elements(a.list)
		for v, ok := it.Next(); ok; v, ok = it.Next() {
			source := scan.Member(v, "source")
			kind, from := string(keyBytes(scan.Member(v, "type"))), string(keyBytes(scan.Member(source, "type")))
			value, mime := scan.Member(source, "value"), scan.Member(source, "mimeType")
			a.new[attachmentKey(kind, from, value, mime, nil)] = true
			if file := scan.Member(scan.Member(v, "metadata"), "filename"); file != nil {
				a.new[attachmentKey(kind, from, value, mime, file)] = true
			}
		}
	}
	return a.new[key]
}

// attachmentKey returns a key that identifies an attachment. The file name is part of it only if the old form has one.
func attachmentKey(kind, from string, value, mime, file []byte) string {
	return strings.Join([]string{kind, from, string(keyBytes(value)), string(keyBytes(mime)), string(keyBytes(file))}, "\x00")
}
