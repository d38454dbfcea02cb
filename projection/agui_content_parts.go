package projection

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// Content parts (images, documents …) as a transcript shows them. The results of tools are converted to parts,
// attachments of clients before AG-UI 1.0 get the current form, and unknown members are dropped. A part of an unknown
// type is kept as it was sent, while the published client ignores it.

// partMembers lists the members that a part or a source can have: 's' is an optional string, 'S' a required one, 'v'
// any value except null, 'O' the required source.
var partMembers = map[string]map[string]byte{
	"text":     {"type": 's', "id": 's', "text": 'S', "metadata": 'v'},
	"image":    mediaMembers,
	"audio":    mediaMembers,
	"video":    mediaMembers,
	"document": mediaMembers,
}

var mediaMembers = map[string]byte{"type": 's', "id": 's', "source": 'O', "metadata": 'v'}

var sourceMembers = map[string]map[string]byte{
	"data": {"type": 's', "value": 'S', "mimeType": 'S'},
	"url":  {"type": 's', "value": 'S', "mimeType": 's'},
	"file": {"type": 's', "value": 'S', "provider": 's', "mimeType": 's'},
}

// verdict is the result of the enforcement for one value.
type verdict uint8

const (
	keep verdict = iota
	drop         // its type is unknown
	fail         // it is malformed
)

// shownParts returns an array of content parts in the form that transcripts show.
func shownParts(raw []byte) []byte {
	raw = event.ContentParts(raw)
	out := append(make([]byte, 0, len(raw)), '[')
	attached := attachments{list: raw}
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if upgraded, old := attached.upgrade(v); old {
			if v = upgraded; v == nil {
				continue
			}
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		mark := len(out)
		var verd verdict
		switch out, verd = cleanUnion(out, v, partMembers); verd {
		case drop:
			out = append(out[:mark], v...)
		case fail:
			out = append(append(append(out[:mark], `{"type":"text","text":`...), quote(string(v))...), '}')
		}
	}
	return append(out, ']')
}

// cleanUnion appends raw, an object whose kind is in its "type", without the members that this kind does not have.
func cleanUnion(dst, raw []byte, kinds map[string]map[string]byte) ([]byte, verdict) {
	if !scan.IsObject(raw) {
		return dst, fail
	}
	typ := scan.Member(raw, "type")
	if !scan.IsString(typ) {
		return dst, drop
	}
	allowed, ok := kinds[string(keyBytes(typ))]
	if !ok {
		return dst, drop
	}
	for name, kind := range allowed { // the order does not matter, only which members are there
		if (kind == 'S' || kind == 'O') && scan.Member(raw, name) == nil {
			return dst, fail
		}
	}
	return cleanMembers(dst, raw, allowed)
}

func cleanMembers(dst, raw []byte, allowed map[string]byte) ([]byte, verdict) {
	dst = append(dst, '{')
	it := scan.Members(raw)
	for {
		name, v, ok := it.Next()
		if !ok {
			return append(dst, '}'), keep
		}
		kind := allowed[string(scan.Text(name))]
		switch kind {
		case 0:
			continue
		case 's', 'v':
			if scan.IsNull(v) {
				continue // an optional member that is null, as producers older than 1.0 write it
			}
		}
		if (kind == 's' || kind == 'S') && !scan.IsString(v) {
			return dst, fail
		}
		dst = appendName(dst, string(name))
		if kind != 'O' {
			dst = append(dst, v...)
			continue
		}
		var verd verdict
		if dst, verd = cleanUnion(dst, v, sourceMembers); verd != keep {
			return dst, verd
		}
	}
}

// contentParts returns the parts in a new list. A plain text has none.
func (m *message) contentParts() (parts []json.RawMessage) {
	if m.kind != contentJSON {
		return nil
	}
	it := scan.Elements(m.text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		parts = append(parts, v)
	}
	return parts
}

// withParts returns a copy with another content.
func (m *message) withParts(parts []json.RawMessage) *message {
	own := *m
	own.kind, own.text, own.hash = contentJSON, export.AppendArray(nil, parts), 0
	return &own
}

// textPart takes a JSON string.
func textPart(text string) json.RawMessage { return []byte(`{"type":"text","text":` + text + `}`) }

func isAttachment(part json.RawMessage) bool { return scan.Member(part, "source") != nil }
