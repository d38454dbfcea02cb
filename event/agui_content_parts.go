package event

// In AG-UI, the content of a message or of a tool result is a string or an array of content parts (text, image, …).
// This file converts other array elements into such parts, so that AG-UI clients can read the event.

// ContentParts returns an array of content parts. It converts elements that are no content parts, as [ParseEvent] does
// for new events. Logs of older versions contain the results of tools as they were sent.
func ContentParts(list []byte) []byte {
	s := validator{raw: list}
	s.list(&attribute{form: formToolOutput, of: messagePart}, byteRange{0, len(list)})
	if len(s.edits) == 0 {
		return list
	}
	return s.corrected()
}

// part checks an element of a message's content. The results of tools are often not lists of AG-UI parts: adapters send
// lists of strings, content blocks of the Model Context Protocol, or rows of data. The published client fails at these.
// So they are wrapped into parts, which contain the original bytes.
func (s *validator) part(a *attribute, v byteRange) {
	switch s.first(v) {
	case '"':
		s.put(byteRange{v.from, v.from}, `{"type":"text","text":`)
		s.put(byteRange{v.to, v.to}, `}`)
		return
	case '{':
		var buf [12]objectField
		list := s.fields(v, buf[:0])
		if typ := findField(list, "type"); typ.to != 0 && s.first(typ) == '"' {
			if !s.convertMCPBlock(v, typ, list) {
				s.object(v, a.of)
			}
			return
		}
	}
	if a.form == formToolOutput {
		s.put(v, `{"type":"text","text":`+quote(string(s.text(v)))+`}`)
		return
	}
	s.object(v, a.of)
}

// convertMCPBlock converts an image or audio block of the Model Context Protocol, {"type","data","mimeType"}, into an AG-UI
// part with a source. It reports whether the object was such a block.
func (s *validator) convertMCPBlock(v, typ byteRange, list []objectField) bool {
	data, mime := findField(list, "data"), findField(list, "mimeType")
	kind := s.stringAt(typ)
	if kind != "image" && kind != "audio" || findField(list, "source").to != 0 ||
		data.to == 0 || s.first(data) != '"' || mime.to == 0 || s.first(mime) != '"' {
		return false
	}
	s.put(byteRange{v.from, data.from}, `{"type":"`+kind+`","source":{"type":"data","value":`)
	s.put(byteRange{data.to, v.to}, `,"mimeType":`+string(s.text(mime))+`}}`)
	return true
}
