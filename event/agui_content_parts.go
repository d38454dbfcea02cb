package event

// ContentParts returns an array of content parts. It converts elements that are no content parts, as [ParseEvent] does
// for new events. Logs of older versions contain the results of tools as they were sent.
func ContentParts(list []byte) []byte {
	s := shape{raw: list}
	s.list(&attribute{form: formToolOutput, of: messagePart}, extent{0, len(list)})
	if len(s.edits) == 0 {
		return list
	}
	return s.mended()
}

// part checks an element of a message's content. The results of tools are often not lists of AG-UI parts: adapters send
// lists of strings, content blocks of the Model Context Protocol, or rows of data. The published client fails at these.
// So they are wrapped into parts, which contain the original bytes.
func (s *shape) part(a *attribute, v extent) {
	switch s.first(v) {
	case '"':
		s.put(extent{v.from, v.from}, `{"type":"text","text":`)
		s.put(extent{v.to, v.to}, `}`)
		return
	case '{':
		var buf [12]entry
		list := s.members(v, buf[:0])
		if typ := lookUp(list, "type"); typ.to != 0 && s.first(typ) == '"' {
			if !s.block(v, typ, list) {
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

// block adds the source that an AG-UI part needs to an image or a sound of the Model Context Protocol,
// {"type","data","mimeType"}.
func (s *shape) block(v, typ extent, list []entry) bool {
	data, mime := lookUp(list, "data"), lookUp(list, "mimeType")
	kind := s.stringAt(typ)
	if kind != "image" && kind != "audio" || lookUp(list, "source").to != 0 ||
		data.to == 0 || s.first(data) != '"' || mime.to == 0 || s.first(mime) != '"' {
		return false
	}
	s.put(extent{v.from, data.from}, `{"type":"`+kind+`","source":{"type":"data","value":`)
	s.put(extent{data.to, v.to}, `,"mimeType":`+string(s.text(mime))+`}}`)
	return true
}
