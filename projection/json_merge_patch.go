package projection

import (
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/event/scan"
)

// MaxMergeDepth limits how deep the objects of a merge patch can be nested, and the objects to which they are applied.
const MaxMergeDepth = 64

// MergePatch errors.
var (
	ErrPatchSyntax = errors.New("projection: the merge patch or its target is not JSON")
	ErrPatchDepth  = errors.New("projection: the merge patch nests too deep")
)

// MergePatch applies a JSON merge patch (RFC 7396) and returns the new document. If target is empty, there is no old
// document. Fields that the patch does not name keep their position and their bytes, so numbers keep their digits. New
// fields follow in the order of the patch. If a name appears more than once, the last field counts. The errors are
// [ErrPatchSyntax] and [ErrPatchDepth]. The result depends only on the arguments, so MergePatch can be used in Apply.
func MergePatch(target, patch []byte) ([]byte, error) {
	if !json.Valid(patch) || (len(target) > 0 && !json.Valid(target)) {
		return nil, ErrPatchSyntax
	}
	if scan.Depth(patch) > MaxMergeDepth {
		return nil, ErrPatchDepth
	}
	return appendMerged(nil, trimSpace(target), trimSpace(patch)), nil
}

// trimSpace returns a JSON value without the white space around it.
func trimSpace(b []byte) []byte {
	i := scan.SkipSpace(b, 0)
	if end := scan.ValueEnd(b, i); end > 0 {
		return b[i:end]
	}
	return b
}

// appendMerged appends the result of applying patch to target.
func appendMerged(dst, target, patch []byte) []byte {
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
			dst = appendMerged(dst, m.value.raw, change.raw)
		}
	}
	// Then the fields that only the patch has.
	for _, m := range changes.fields {
		if old.get(m.key) != nil || scan.IsNull(m.value.raw) {
			continue
		}
		comma()
		dst = append(append(dst, m.name...), ':')
		dst = appendMerged(dst, nil, m.value.raw)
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
