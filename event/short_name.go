package event

import (
	"crypto/sha256"
	"encoding/hex"
	"unicode/utf8"
)

// maxNameBytes is the size in JSON up to which [ShortName] keeps a name.
const maxNameBytes = 256

const (
	ellipsis = "…"
	// nameHashBytes is the part of a name's hash that its short form has, in hexadecimal.
	nameHashBytes = 8
	// escapeBytes is the size of JSON's longest escape, such as \u0001.
	escapeBytes = 6
)

// ShortName returns the name of a tool, a model or a provider as statistics have it. Any writer can choose such a name, and a
// response can repeat it many times. So a long name becomes its beginning, "…" and a hash. Different names stay different, and a
// short form is its own short form.
func ShortName(name string) string {
	if len(name) <= maxNameBytes/escapeBytes || len(beginningInJSON(name, maxNameBytes)) == len(name) {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	mark := ellipsis + hex.EncodeToString(hash[:nameHashBytes])
	return beginningInJSON(name, maxNameBytes-len(mark)) + mark
}

// beginningInJSON returns the first characters of a text that take at most limit bytes in a JSON string.
func beginningInJSON(text string, limit int) string {
	for at, char := range text {
		switch {
		case char < ' ', char == '\u2028', char == '\u2029':
			limit -= escapeBytes
		case char == '"', char == '\\':
			limit -= len(`\"`)
		default:
			limit -= utf8.RuneLen(char)
		}
		if limit < 0 {
			return text[:at]
		}
	}
	return text
}
