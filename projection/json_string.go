package projection

import (
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// This file converts between JSON strings and Go strings.
//
// Ids are compared by their decoded text, so "\u0061" and "a" are the same id. The encoding is WTF-8: UTF-8 in which
// half of a surrogate pair is written like any other code point.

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
