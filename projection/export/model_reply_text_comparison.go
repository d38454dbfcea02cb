package export

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// A model's original reply replaces its messages in a prompt only if nobody has edited their text. This file joins and compares the
// texts of both. It works on the bodies of JSON strings, which is what stands between their quotes, so it rarely decodes one.

// textBody returns the text of a content, which is a string or a list of parts.
func textBody(content []byte) (joined []byte) {
	for _, p := range objects(content) {
		joined = append(append(joined, stringBody(p, "text")...), stringBody(p, "refusal")...)
	}
	return appendText(joined, stringBody(content))
}

// appendText appends b to a. Most replies have one text, which it does not copy.
func appendText(a, b []byte) []byte {
	if len(a) == 0 {
		return slices.Clip(b)
	}
	return append(a, b...)
}

// looksSame reports whether the bodies of two JSON strings differ only in white space and in replacement characters.
func looksSame(a, b []byte) bool { return bytes.Equal(a, b) || withoutSpaces(a) == withoutSpaces(b) }

// withoutSpaces decodes the body of a string, and drops its white space and replacement characters. Pieces with only white space
// can be left out of an original reply, so white space must not count as an edit.
func withoutSpaces(body []byte) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, text(quoted(body)))
}
