package projection

import (
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// This file converts between JSON strings and Go strings.
//
// Ids are compared by their decoded text, so "\u0061" and "a" are the same id. The encoding is WTF-8: UTF-8 in which
// half of a surrogate pair is written like any other code point. The decoded text of an id is called its key. The body of a
// JSON string is the text between its quotes, with its escapes.

// absentID is the key of an absent id. No JSON string has this text, because 0xff is not valid in UTF-8.
const absentID = "\xff"

// keyOf returns the decoded text of a JSON string, or absentID if raw is empty.
func keyOf(raw string) string {
	if len(raw) < 2 {
		return absentID
	}
	body := raw[1 : len(raw)-1]
	if strings.IndexByte(body, '\\') < 0 {
		return body
	}
	return string(scan.Unescape([]byte(body)))
}

// keyBytes is keyOf for bytes. Its result can alias raw.
func keyBytes(raw []byte) []byte {
	if len(raw) < 2 {
		return absentKey
	}
	return scan.Text(raw[1 : len(raw)-1])
}

var absentKey = []byte(absentID)

// goString returns the decoded text of a JSON string as a Go string. A single half of a surrogate pair becomes U+FFFD,
// because UTF-8 cannot contain it.
func goString(raw []byte) string {
	if !scan.IsString(raw) {
		return ""
	}
	return strings.ToValidUTF8(string(scan.Text(raw[1:len(raw)-1])), "\uFFFD")
}

// decoded is goString for JSON in a Go string. It returns "" for an absent value.
func decoded(raw string) string { return goString([]byte(raw)) }

const hexDigits = "0123456789abcdef"

// quote writes WTF-8 as a JSON string; lone surrogate halves are escaped.
func quote(s string) string {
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

// withQuotes returns the JSON string with this body.
func withQuotes(body []byte) string { return `"` + string(body) + `"` }

// bodyOf returns a text as the body of a JSON string.
func bodyOf(s string) []byte {
	q := quote(s)
	return []byte(q[1 : len(q)-1])
}

// orEmpty returns a JSON string, or the empty JSON string if it is absent.
func orEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}
