package jsonbytes

import "slices"

// Edit replaces the bytes [From:To] of an event by Text.
type Edit struct {
	From, To int
	Text     string
}

// Splice returns raw after the edits.
func Splice(raw []byte, edits []Edit) []byte {
	slices.SortFunc(edits, func(a, b Edit) int { return a.From - b.From })
	size := len(raw)
	for _, e := range edits {
		size += len(e.Text)
	}
	out, at := make([]byte, 0, size), 0
	for _, e := range edits {
		out = append(append(out, raw[at:e.From]...), e.Text...)
		at = e.To
	}
	return append(out, raw[at:]...)
}
