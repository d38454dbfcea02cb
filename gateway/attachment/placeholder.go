package attachment

import (
	"encoding/json"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/runlog/runlog/gateway/request"
)

// Mark is the placeholder that a reader wants instead of each attachment, a large file in base64. The attachment's digest follows
// the mark, and the reader fetches the file by that digest if it lacks it. If the mark is empty, attachments stay.
type Mark string

const markLetters = "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_"

// MarkOf reads ?attachmentMark=.
func MarkOf(q *request.Query) Mark {
	if !q.Has("attachmentMark") {
		return ""
	}
	mark := q.Text("attachmentMark")
	if len(mark) < 16 || len(mark) > 64 || strings.Trim(mark, markLetters) != "" {
		q.Fail("attachmentMark", "must be 16 to 64 random letters, digits, - or _")
	}
	return Mark(mark)
}

// Apply is [Replace] with this mark.
func (m Mark) Apply(text []byte) []byte {
	if m == "" {
		return text
	}
	return Replace(text, string(m))
}

// ApplyToCopies replaces the attachments in messages that were converted from others, such as a prompt in a provider's format.
// It replaces only those that the originals have with the same bytes, because the reader could not fetch any other from the
// thread.
func (m Mark) ApplyToCopies(copies, originals []json.RawMessage) {
	if m == "" {
		return
	}
	// known has the hashes of the attachments that the originals have in their fields for files.
	seed, known := maphash.MakeSeed(), map[uint64]bool{}
	for _, original := range originals {
		for _, file := range files(original) {
			known[maphash.Bytes(seed, file)] = true
		}
	}
	isNew := func(file []byte) bool { return !known[maphash.Bytes(seed, file)] }
	// In returns all attachments of a copy. Those that no original has are dropped from that list, so they stay in the text.
	for i, text := range copies {
		copies[i] = replace(text, string(m), slices.DeleteFunc(slices.Collect(In(text)), isNew))
	}
}

// Filter returns the function for a stream's writer, or nil if attachments stay.
func (m Mark) Filter() func([]byte) []byte {
	if m == "" {
		return nil
	}
	return m.Apply
}
