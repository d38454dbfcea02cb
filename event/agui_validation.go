package event

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event/scan"
)

const (
	// maxClientEntries is how many fields and elements the published client reads in one event before it fails.
	maxClientEntries = 1_000_000
	// maxEdits limits the corrections in one event.
	maxEdits = 1 << 16
)

// validator checks an event against the schemas in agui_schema.go, which describe what the published AG-UI client accepts.
// It records the first validation error (the "flaw"). It also collects edits that make the event readable without changing
// its meaning, such as the removal of an optional field that is null.
//
// A "field" is what an object has, and an [attribute] is what its schema says about one field. agui_header.go checks the top
// level of an event. It fills headerValues, and compares entries with the limit.
type validator struct {
	raw          []byte // valid JSON
	flaw         string
	edits        []edit
	entries      int                         // the fields and elements seen so far: see maxClientEntries
	headerValues [headerFieldCount]byteRange // the attributes that the header needs
}

// byteRange is a part of an event's bytes. An empty range means an absent value.
type byteRange struct{ from, to int }

// edit replaces a part of an event's bytes.
type edit struct {
	byteRange
	put string
}

// objectField is a field of an object.
type objectField struct {
	start   int // of its name
	name    []byte
	value   byteRange
	removed bool // it must not be stored
}

// reportFlaw records what is wrong with the current value. Only the first flaw counts. The callers add the path of the
// value with [validator.prependPath].
func (s *validator) reportFlaw(reason string) {
	if s.flaw == "" {
		s.flaw = " " + reason
	}
}

// prependPath puts a field's name or an element's index before the text of a new flaw. wasValid says that there was no flaw
// before the value was checked. Otherwise the flaw belongs to another value, and prependPath does nothing.
func (s *validator) prependPath(wasValid bool, name string, index int) {
	if !wasValid || s.flaw == "" {
		return
	}
	if name == "" {
		name = "[" + strconv.Itoa(index) + "]"
	}
	// The flaw begins with a space, an index or a name. Only a name needs a dot before it, as in "messages[0].id is missing".
	if s.flaw[0] != ' ' && s.flaw[0] != '[' {
		name += "."
	}
	s.flaw = name + s.flaw
}

// fields appends the fields of the object at v to list.
func (s *validator) fields(v byteRange, list []objectField) []objectField {
	fields := scan.Fields(s.raw[v.from:])
	for {
		name, value, ok := fields.Next()
		if !ok {
			return list
		}
		from := scan.Offset(s.raw, value)
		list = append(list, objectField{start: scan.Offset(s.raw, name) - 1, name: scan.Text(name), value: byteRange{from, from + len(value)}})
	}
}

// findField returns the value of a field. If a name appears more than once, the last one counts, as in JSON.parse.
func findField(list []objectField, name string) byteRange {
	for _, l := range slices.Backward(list) {
		if string(l.name) == name {
			return l.value
		}
	}
	return byteRange{}
}

func (s *validator) text(v byteRange) []byte { return s.raw[v.from:v.to] }
func (s *validator) first(v byteRange) byte  { return s.raw[v.from] }
func (s *validator) isNull(v byteRange) bool { return s.first(v) == 'n' }

// put replaces the bytes at e.
func (s *validator) put(e byteRange, b string) {
	if len(s.edits) < maxEdits {
		s.edits = append(s.edits, edit{e, b})
	} else {
		s.reportFlaw(fmt.Sprintf("is not what clients can read, like %d others before it", maxEdits))
	}
}

// object checks an object. It returns false if the client does not know this kind of object and ignores it.
func (s *validator) object(v byteRange, u *union) bool {
	if s.first(v) != '{' {
		s.reportFlaw("is not an object")
		return true
	}
	var buf [12]objectField
	list := s.fields(v, buf[:0])
	// A union with a tag has one schema for each value of that field. Without a tag, its only schema has the empty name.
	kind := u.kinds[""]
	if u.tag != "" {
		tag := findField(list, u.tag)
		if tag.to == 0 || s.first(tag) != '"' {
			wasValid := s.flaw == ""
			s.reportFlaw(reasonFor(tag))
			s.prependPath(wasValid, u.tag, 0)
			return true
		}
		known := false
		if kind, known = u.kinds[s.stringAt(tag)]; !known {
			return false
		}
	}
	s.entries += len(list)
	flaw, edits := s.flaw, len(s.edits)
	for i := range kind {
		if !s.attribute(&kind[i], list, findField(list, kind[i].name)) {
			// The client ignores the whole object, so the flaws and edits that were found in it do not count.
			s.flaw, s.edits = flaw, s.edits[:edits]
			return false
		}
	}
	s.remove(v, list)
	return true
}

func reasonFor(v byteRange) string {
	if v.to == 0 {
		return "is missing"
	}
	return "is not a string"
}

// attribute checks one attribute of an object. It returns false if the client ignores the whole object.
func (s *validator) attribute(a *attribute, list []objectField, v byteRange) bool {
	wasValid, known := s.flaw == "", true
	switch {
	case v.to == 0:
		if a.need >= required { // required, or present, which also allows null
			s.reportFlaw("is missing" + a.advice)
		}
	case !s.isNull(v):
		known = s.value(a, v)
	case a.need == required:
		s.reportFlaw("is null")
	// An optional field is null, which the client cannot read. Remove every field with that name.
	case a.need == optional:
		for i := range list {
			list[i].removed = list[i].removed || string(list[i].name) == a.name
		}
	}
	s.prependPath(wasValid, a.name, 0)
	// A value that the client does not know makes it ignore the object only if the attribute is required.
	return known || a.need != required
}

// remove removes the fields that must not be stored from the object at v, each with one of the commas next to it.
func (s *validator) remove(v byteRange, list []objectField) {
	kept, cut := v.from+1, -1 // the end of the last field that stays; the start of the fields to remove
	for i := range list {
		switch {
		case list[i].removed && cut < 0:
			cut = list[i].start
		case !list[i].removed:
			if cut >= 0 {
				s.put(byteRange{cut, list[i].start}, "")
				cut = -1
			}
			kept = list[i].value.to
		}
	}
	if cut >= 0 {
		s.put(byteRange{kept, list[len(list)-1].value.to}, "")
	}
}

// value checks a value that is present and not null. It returns false if the client ignores the value.
func (s *validator) value(a *attribute, v byteRange) bool {
	c := s.first(v)
	switch a.form {
	case formString, formID, formEnum, formPointer:
		if c != '"' {
			s.reportFlaw("is not a string")
		} else {
			s.string(a, v)
		}
	case formInteger, formCount:
		if n, ok := safeInteger(s.text(v)); !ok || a.form == formCount && n < 0 {
			s.reportFlaw("is not a whole number that clients can read")
		}
	case formBool:
		if c != 't' && c != 'f' {
			s.reportFlaw("is neither true nor false")
		}
	case formAnyObject:
		if c != '{' {
			s.reportFlaw("is not an object")
		}
	case formObject:
		return s.object(v, a.of)
	case formList, formStrings:
		if c != '[' {
			s.reportFlaw("is not an array")
		} else if s.list(a, v) == 0 && a.of != nil && a.of.minElements > 0 {
			s.reportFlaw("is empty")
		}
	case formContent, formToolOutput:
		switch c {
		case '"':
		case '[':
			s.list(a, v)
		default:
			s.reportFlaw("is neither a string nor an array")
		}
	}
	return true
}

// list checks the elements of an array and counts them.
func (s *validator) list(a *attribute, v byteRange) int {
	n := 0
	elements := scan.Elements(s.raw[v.from:])
	for {
		value, ok := elements.Next()
		if !ok {
			break
		}
		from := scan.Offset(s.raw, value)
		e := byteRange{from, from + len(value)}
		wasValid := s.flaw == ""
		switch a.form {
		case formList:
			s.object(e, a.of)
		case formStrings:
			if s.first(e) != '"' {
				s.reportFlaw("is not a string")
			}
		default: // the content of a message, or the output of a tool
			// part also adds edits that wrap an element which is no AG-UI part, such as a string, into one.
			s.part(a, e)
		}
		s.prependPath(wasValid, "", n)
		n++
	}
	s.entries += n
	return n
}

func (s *validator) string(a *attribute, v byteRange) {
	switch a.form {
	case formID:
		text := s.text(v)
		switch {
		// text includes its two quotes.
		case len(text) == 2 && a.need == required:
			s.reportFlaw("is empty")
		case bytes.IndexByte(text, '\\') >= 0 && HalfSurrogate(string(text)):
			s.reportFlaw("holds half of a surrogate pair")
		// Decoding can only shorten a string, so only a long one is decoded to measure it.
		case len(text)-2 > MaxHeaderID && len(s.stringAt(v)) > MaxHeaderID:
			s.reportFlaw(fmt.Sprintf("has over %d bytes", MaxHeaderID))
		}
	case formEnum:
		if !slices.Contains(a.values, s.stringAt(v)) {
			s.reportFlaw("is none of " + quotedList(a.values))
		}
	case formPointer:
		if !isPointer(s.stringAt(v)) {
			s.reportFlaw("is not a JSON Pointer")
		}
	}
}

func quotedList(list []string) string {
	var b []byte
	for i, w := range list {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = strconv.AppendQuote(b, w)
	}
	return string(b)
}

// isPointer reports whether s is a JSON Pointer (RFC 6901, section 3).
func isPointer(s string) bool {
	if s != "" && s[0] != '/' {
		return false
	}
	for i := range len(s) {
		if s[i] == '~' && (i+1 == len(s) || s[i+1] != '0' && s[i+1] != '1') {
			return false
		}
	}
	return true
}

// safeInteger reads a JSON number that is an integer and that JavaScript represents exactly. [MaxRecordSeq] serves as the limit,
// because it equals Number.MAX_SAFE_INTEGER.
func safeInteger(raw []byte) (int64, bool) {
	if n, err := strconv.ParseInt(string(raw), 10, 64); err == nil {
		return n, n >= -MaxRecordSeq && n <= MaxRecordSeq
	}
	f, err := strconv.ParseFloat(string(raw), 64)
	n := int64(f)
	return n, err == nil && f >= -MaxRecordSeq && f <= MaxRecordSeq && float64(n) == f
}

// stringAt returns the decoded text of a JSON string.
func (s *validator) stringAt(v byteRange) string {
	if v.to == 0 || s.first(v) != '"' {
		return ""
	}
	body := s.raw[v.from+1 : v.to-1]
	if bytes.IndexByte(body, '\\') < 0 {
		return string(body)
	}
	return gjson.ParseBytes(s.text(v)).Str
}

// size returns the size of the event after the edits.
func (s *validator) size() int {
	size := len(s.raw)
	for _, e := range s.edits {
		size += len(e.put) - (e.to - e.from)
	}
	return size
}

// corrected returns the event's bytes after the edits. The bytes between the edits are unchanged.
func (s *validator) corrected() []byte {
	slices.SortStableFunc(s.edits, func(a, b edit) int { return a.from - b.from })
	out, at := make([]byte, 0, s.size()), 0
	for _, e := range s.edits {
		out = append(append(out, s.raw[at:e.from]...), e.put...)
		at = e.to
	}
	return append(out, s.raw[at:]...)
}
