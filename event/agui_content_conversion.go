package event

import "github.com/runlog/runlog/event/scan"

// In AG-UI, the content of a message or of a tool result is a string or an array of content parts (text, image, …).
// This file converts other array elements into such parts, so that AG-UI clients can read the event.
//
// The work is done by a validator (agui_validation.go), which checks JSON against a schema without decoding it. It names each
// value by its byteRange, which is zero for a missing field. s.first(v) is the value's first byte, and so tells its type. s.put
// records an edit, which replaces a range, or inserts text if the range is empty. s.corrected returns the JSON with all edits.

// ContentParts returns an array of content parts. It converts elements that are no content parts, as [ParseEvent] does
// for new events. Logs of older versions contain the results of tools as they were sent.
func ContentParts(list []byte) []byte {
	s := validator{raw: list}
	// Check the list as the output of a tool whose elements are content parts. This calls part for each element.
	s.list(&attribute{form: formToolOutput, of: messagePart}, byteRange{0, len(list)})
	if len(s.edits) == 0 {
		return list
	}
	return s.corrected()
}

// part checks the element v of a message's content. a describes the content's field, and a.of has the schemas of its parts.
//
// The results of tools are often not lists of AG-UI parts: adapters send lists of strings, content blocks of the Model Context
// Protocol, or rows of data. The published AG-UI client fails at these. So they are wrapped into parts, which contain the
// original bytes.
func (s *validator) part(a *attribute, v byteRange) {
	switch s.first(v) {
	case '"': // a string becomes a text part
		s.put(byteRange{v.from, v.from}, `{"type":"text","text":`)
		s.put(byteRange{v.to, v.to}, `}`)
		return
	case '{': // an object with a string in "type" is taken for a part, or for a block of the Model Context Protocol
		var buf [12]objectField // room for the usual number of fields, to save an allocation
		list := s.fields(v, buf[:0])
		if typ := findField(list, "type"); typ.to != 0 && s.first(typ) == '"' {
			if !s.convertMCPBlock(v, typ, list) {
				s.object(v, a.of)
			}
			return
		}
	}
	// Any other value of a tool, such as 7 or a row of data, becomes a text part with its JSON. In other content it is an error,
	// which s.object reports.
	if a.form == formToolOutput {
		s.put(v, `{"type":"text","text":`+scan.Quote(string(s.text(v)))+`}`)
		return
	}
	s.object(v, a.of)
}

// convertMCPBlock converts an image or audio block of the Model Context Protocol, {"type","data","mimeType"}, into an AG-UI
// part with a source. It reports whether the object was such a block.
func (s *validator) convertMCPBlock(v, typ byteRange, list []objectField) bool {
	data, mime := findField(list, "data"), findField(list, "mimeType")
	kind := s.stringAt(typ)
	// It is no such block if it has another type, has a source already, or lacks a string in data or in mimeType.
	if kind != "image" && kind != "audio" || findField(list, "source").to != 0 ||
		data.to == 0 || s.first(data) != '"' || mime.to == 0 || s.first(mime) != '"' {
		return false
	}
	// Replace what stands before and after the value of data. That value stays as it is.
	s.put(byteRange{v.from, data.from}, `{"type":"`+kind+`","source":{"type":"data","value":`)
	s.put(byteRange{data.to, v.to}, `,"mimeType":`+string(s.text(mime))+`}}`)
	return true
}
