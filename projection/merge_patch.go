package projection

import (
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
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
	return jsonpatch.AppendMerged(nil, trimSpace(target), trimSpace(patch)), nil
}

// trimSpace returns a JSON value without the white space around it.
func trimSpace(b []byte) []byte {
	i := scan.SkipSpace(b, 0)
	if end := scan.ValueEnd(b, i); end > 0 {
		return b[i:end]
	}
	return b
}
