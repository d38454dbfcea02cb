package jsonpatch

import "github.com/runlog/runlog/event/scan"

// AppendMerged appends the result of applying a JSON merge patch (RFC 7396) to target. Both must be valid JSON without
// white space around it, but target can be empty.
func AppendMerged(dst, target, patch []byte) []byte {
	if !scan.IsObject(patch) {
		return append(dst, patch...)
	}
	changes := objectOf(patch)
	dst = append(dst, '{')
	afterBrace := len(dst)
	comma := func() {
		if len(dst) > afterBrace {
			dst = append(dst, ',')
		}
	}
	old := objectOf(target)
	// First the old fields, which the patch keeps, changes, or removes with null. A field's key is for comparing, and its name
	// is the JSON text, with quotes.
	for _, m := range old.fields {
		change := changes.get(m.key)
		if change != nil && scan.IsNull(change.raw) {
			continue
		}
		comma()
		dst = append(append(dst, m.name...), ':')
		if change == nil {
			dst = append(dst, m.value.raw...)
		} else {
			dst = AppendMerged(dst, m.value.raw, change.raw)
		}
	}
	// Then the fields that only the patch has.
	for _, m := range changes.fields {
		if old.get(m.key) != nil || scan.IsNull(m.value.raw) {
			continue
		}
		comma()
		dst = append(append(dst, m.name...), ':')
		dst = AppendMerged(dst, nil, m.value.raw)
	}
	return append(dst, '}')
}

// objectOf parses the top level of an object. Any other value gives an empty object.
func objectOf(raw []byte) *objectNode {
	n := &jsonNode{raw: raw}
	n.parse()
	if n.obj == nil {
		return new(objectNode)
	}
	return n.obj
}
