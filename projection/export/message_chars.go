package export

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// ImageChars is the most that one image counts in [Chars].
const ImageChars = 4000

// Chars returns the number of characters in a message of [Convert]. An image counts at most [ImageChars],
// because a model does not read its data as text.
func Chars(message json.RawMessage) int {
	n := utf8.RuneCount(message)
	content := scan.Elements(field(message, "content"))
	for block, ok := content.Next(); ok; block, ok = content.Next() {
		size := utf8.RuneCount(block)
		switch text(block, "type") {
		case "image", "image_url":
			n -= max(0, size-ImageChars)
		case "tool_result":
			// A result has content blocks of its own, which can be images. Subtract what does not count in them.
			n -= size - Chars(block)
		}
	}
	return n
}
