package jsonbytes

import (
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// This file converts between JSON strings and Go strings.
//
// Ids are compared by their decoded text, so "\u0061" and "a" are the same id. The encoding is WTF-8: UTF-8 in which
// half of a surrogate pair is written like any other code point. The decoded text of an id is called its key. The body of a
// JSON string is the text between its quotes, with its escapes.

// AbsentID is the key of an absent id. No JSON string has this text, because 0xff is not valid in UTF-8.
const AbsentID = "\xff"

// KeyOf returns the decoded text of a JSON string, or AbsentID if raw is empty.
func KeyOf(raw string) string {
	if len(raw) < 2 {
		return AbsentID
	}
	body := raw[1 : len(raw)-1]
	if strings.IndexByte(body, '\\') < 0 {
		return body
	}
	return string(scan.Unescape([]byte(body)))
}

// KeyBytes is KeyOf for bytes. Its result can alias raw.
func KeyBytes(raw []byte) []byte {
	if len(raw) < 2 {
		return AbsentKey
	}
	return scan.Text(raw[1 : len(raw)-1])
}

// AbsentKey is [AbsentID] as bytes. It must not be changed.
var AbsentKey = []byte(AbsentID)

// GoString returns the decoded text of a JSON string as a Go string. A single half of a surrogate pair becomes U+FFFD,
// because UTF-8 cannot contain it.
func GoString(raw []byte) string {
	if !scan.IsString(raw) {
		return ""
	}
	return strings.ToValidUTF8(string(scan.Text(raw[1:len(raw)-1])), "\uFFFD")
}

// Decoded is GoString for JSON in a Go string. It returns "" for an absent value.
func Decoded(raw string) string { return GoString([]byte(raw)) }

const hexDigits = "0123456789abcdef"

// Quote writes WTF-8 as a JSON string; lone surrogate halves are escaped.
func Quote(s string) string {
	b := append(make([]byte, 0, len(s)+2), '"')
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < 0x20:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		// WTF-8 writes a surrogate (U+D800 to U+DFFF) as three bytes: 0xed, a byte from 0xa0 on, and one more. Each of the last two has
		// six bits of it.
		case c == 0xed && i+2 < len(s) && s[i+1] >= 0xa0:
			u := 0xd000 | int(s[i+1]&0x3f)<<6 | int(s[i+2]&0x3f)
			b = append(b, '\\', 'u', hexDigits[u>>12], hexDigits[u>>8&15], hexDigits[u>>4&15], hexDigits[u&15])
			i += 2
		default:
			b = append(b, c)
		}
	}
	return string(append(b, '"'))
}

// WithQuotes returns the JSON string with this body.
func WithQuotes(body []byte) string { return `"` + string(body) + `"` }

// BodyOf returns a text as the body of a JSON string.
func BodyOf(s string) []byte {
	q := Quote(s)
	return []byte(q[1 : len(q)-1])
}

// OrEmpty returns a JSON string, or the empty JSON string if it is absent.
func OrEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}
