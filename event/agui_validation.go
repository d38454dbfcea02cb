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
	// maxClientEntries is how many members and elements the published client reads in one event before it fails.
	maxClientEntries = 1_000_000
	// maxEdits limits the corrections in one event.
	maxEdits = 1 << 16
)

// shape compares an event with what the published client accepts. It finds the first flaw, and the places that can be
// corrected without a change of the event's meaning.
type shape struct {
	raw     []byte // valid JSON
	flaw    string
	edits   []edit
	entries int
	slots   [slotCount]extent // the attributes that the header needs
}

// extent is a part of an event's bytes. An empty extent means an absent value.
type extent struct{ from, to int }

// edit replaces a part of an event's bytes.
type edit struct {
	extent
	put string
}

// entry is a member of an object.
type entry struct {
	start int // of its name
	name  []byte
	value extent
	gone  bool // it must not be stored
}

// fault records what is wrong with the current value. Only the first flaw counts. The callers add the place of the
// value with [shape.within].
func (s *shape) fault(reason string) {
	if s.flaw == "" {
		s.flaw = " " + reason
	}
}

// within adds the place of a new flaw before its text: a member's name or an element's index. It does nothing if there
// was a flaw before.
func (s *shape) within(sound bool, name string, index int) {
	if !sound || s.flaw == "" {
		return
	}
	if name == "" {
		name = "[" + strconv.Itoa(index) + "]"
	}
	if s.flaw[0] != ' ' && s.flaw[0] != '[' {
		name += "."
	}
	s.flaw = name + s.flaw
}

// members appends the members of the object at v to list.
func (s *shape) members(v extent, list []entry) []entry {
	members := scan.Members(s.raw[v.from:])
	for {
		name, value, ok := members.Next()
		if !ok {
			return list
		}
		from := scan.Offset(s.raw, value)
		list = append(list, entry{start: scan.Offset(s.raw, name) - 1, name: scan.Text(name), value: extent{from, from + len(value)}})
	}
}

// lookUp returns the value of a member. If a name appears more than once, the last one counts, as in JSON.parse.
func lookUp(list []entry, name string) extent {
	for i := len(list) - 1; i >= 0; i-- {
		if string(list[i].name) == name {
			return list[i].value
		}
	}
	return extent{}
}

func (s *shape) text(v extent) []byte { return s.raw[v.from:v.to] }
func (s *shape) first(v extent) byte  { return s.raw[v.from] }
func (s *shape) isNull(v extent) bool { return s.first(v) == 'n' }

// put replaces the bytes at e.
func (s *shape) put(e extent, b string) {
	if len(s.edits) < maxEdits {
		s.edits = append(s.edits, edit{e, b})
	} else {
		s.fault(fmt.Sprintf("is not what clients can read, like %d others before it", maxEdits))
	}
}

// object checks an object. It returns false if the client does not know this kind of object and ignores it.
func (s *shape) object(v extent, u *union) bool {
	if s.first(v) != '{' {
		s.fault("is not an object")
		return true
	}
	var buf [12]entry
	list := s.members(v, buf[:0])
	kind := u.kinds[""]
	if u.tag != "" {
		tag := lookUp(list, u.tag)
		if tag.to == 0 || s.first(tag) != '"' {
			sound := s.flaw == ""
			s.fault(reasonFor(tag))
			s.within(sound, u.tag, 0)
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
		if !s.attribute(&kind[i], list, lookUp(list, kind[i].name)) {
			s.flaw, s.edits = flaw, s.edits[:edits]
			return false
		}
	}
	s.remove(v, list)
	return true
}

func reasonFor(v extent) string {
	if v.to == 0 {
		return "is missing"
	}
	return "is not a string"
}

// attribute checks one attribute of an object. It returns false if the client ignores the whole object.
func (s *shape) attribute(a *attribute, list []entry, v extent) bool {
	sound, known := s.flaw == "", true
	switch {
	case v.to == 0:
		if a.need >= required {
			s.fault("is missing")
		}
	case !s.isNull(v):
		known = s.value(a, v)
	case a.need == required:
		s.fault("is null")
	case a.need == optional:
		for i := range list {
			list[i].gone = list[i].gone || string(list[i].name) == a.name
		}
	}
	s.within(sound, a.name, 0)
	return known || a.need != required
}

// remove removes the members that must not be stored from the object at v, each with one of the commas next to it.
func (s *shape) remove(v extent, list []entry) {
	kept, cut := v.from+1, -1 // the end of the last member that stays; the start of the members to remove
	for i := range list {
		switch {
		case list[i].gone && cut < 0:
			cut = list[i].start
		case !list[i].gone:
			if cut >= 0 {
				s.put(extent{cut, list[i].start}, "")
				cut = -1
			}
			kept = list[i].value.to
		}
	}
	if cut >= 0 {
		s.put(extent{kept, list[len(list)-1].value.to}, "")
	}
}

// value checks a value that is present and not null. It returns false if the client ignores the value.
func (s *shape) value(a *attribute, v extent) bool {
	c := s.first(v)
	switch a.form {
	case formString, formID, formWord, formPointer:
		if c != '"' {
			s.fault("is not a string")
		} else {
			s.string(a, v)
		}
	case formInteger, formCount:
		if n, ok := safeInteger(s.text(v)); !ok || a.form == formCount && n < 0 {
			s.fault("is not a whole number that clients can read")
		}
	case formBool:
		if c != 't' && c != 'f' {
			s.fault("is neither true nor false")
		}
	case formOpen:
		if c != '{' {
			s.fault("is not an object")
		}
	case formObject:
		return s.object(v, a.of)
	case formList, formStrings:
		if c != '[' {
			s.fault("is not an array")
		} else if s.list(a, v) == 0 && a.of != nil && a.of.least > 0 {
			s.fault("is empty")
		}
	case formContent, formToolOutput:
		switch c {
		case '"':
		case '[':
			s.list(a, v)
		default:
			s.fault("is neither a string nor an array")
		}
	}
	return true
}

// list checks the elements of an array and counts them.
func (s *shape) list(a *attribute, v extent) int {
	n := 0
	elements := scan.Elements(s.raw[v.from:])
	for {
		value, ok := elements.Next()
		if !ok {
			break
		}
		from := scan.Offset(s.raw, value)
		e := extent{from, from + len(value)}
		sound := s.flaw == ""
		switch a.form {
		case formList:
			s.object(e, a.of)
		case formStrings:
			if s.first(e) != '"' {
				s.fault("is not a string")
			}
		default:
			s.part(a, e)
		}
		s.within(sound, "", n)
		n++
	}
	s.entries += n
	return n
}

func (s *shape) string(a *attribute, v extent) {
	switch a.form {
	case formID:
		text := s.text(v)
		switch {
		case len(text) == 2 && a.need == required:
			s.fault("is empty")
		case bytes.IndexByte(text, '\\') >= 0 && HalfSurrogate(string(text)):
			s.fault("holds half of a surrogate pair")
		case len(text)-2 > maxHeaderID && len(s.stringAt(v)) > maxHeaderID:
			s.fault(fmt.Sprintf("has over %d bytes", maxHeaderID))
		}
	case formWord:
		if !slices.Contains(a.word, s.stringAt(v)) {
			s.fault("is none of " + words(a.word))
		}
	case formPointer:
		if !isPointer(s.stringAt(v)) {
			s.fault("is not a JSON Pointer")
		}
	}
}

func words(list []string) string {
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

// safeInteger reads a JSON number that is an integer and that JavaScript represents exactly.
func safeInteger(raw []byte) (int64, bool) {
	if n, err := strconv.ParseInt(string(raw), 10, 64); err == nil {
		return n, n >= -MaxRecordSeq && n <= MaxRecordSeq
	}
	f, err := strconv.ParseFloat(string(raw), 64)
	n := int64(f)
	return n, err == nil && f >= -MaxRecordSeq && f <= MaxRecordSeq && float64(n) == f
}

// stringAt returns the decoded text of a JSON string.
func (s *shape) stringAt(v extent) string {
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
func (s *shape) size() int {
	size := len(s.raw)
	for _, e := range s.edits {
		size += len(e.put) - (e.to - e.from)
	}
	return size
}

// mended returns the event's bytes after the edits. The bytes between the edits are unchanged.
func (s *shape) mended() []byte {
	slices.SortStableFunc(s.edits, func(a, b edit) int { return a.from - b.from })
	out, at := make([]byte, 0, s.size()), 0
	for _, e := range s.edits {
		out = append(append(out, s.raw[at:e.from]...), e.put...)
		at = e.to
	}
	return append(out, s.raw[at:]...)
}
