package tables

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// An SQL engine fails a whole query because of one string that is not valid Unicode. Events can contain half of a surrogate
// pair, so the functions here replace such halves with U+FFFD.

// textOf returns the text of a JSON string as valid Unicode. It returns nil for other values.
func textOf(value []byte) *string {
	if len(value) < 2 || !scan.IsString(value) {
		return nil
	}
	body := value[1 : len(value)-1]
	if text := scan.Text(body); utf8.Valid(text) { // it is not if it has half a pair
		return new(string(text))
	}
	return new(string(scan.Text([]byte(wholeCharacters(body)))))
}

// jsonOf returns a JSON value whose strings are valid Unicode. It returns nil if the value is absent or null.
func jsonOf(value []byte) *string {
	if len(value) == 0 || scan.IsNull(value) {
		return nil
	}
	return new(wholeCharacters(value))
}

// wholeCharacters returns JSON, or the body of a JSON string, with \ufffd instead of each escaped half of a
// surrogate pair that lacks its other half.
func wholeCharacters(raw []byte) string {
	const escape = len(`\u0000`)
	var out strings.Builder
	out.Grow(len(raw))
	for {
		i := bytes.IndexByte(raw, '\\')
		if i < 0 {
			out.Write(raw)
			return validUTF8(out.String())
		}
		out.Write(raw[:i])
		raw = raw[i:]
		// raw now begins with an escape. n is how many bytes are copied unchanged: the backslash and the next character, so that the
		// second backslash of \\ does not begin an escape. A complete surrogate pair is copied as a whole.
		n := min(2, len(raw))
		if unit := escapedUnit(raw); utf16.IsSurrogate(unit) {
			if utf16.DecodeRune(unit, escapedUnit(raw[escape:])) == utf8.RuneError {
				out.WriteString(`\ufffd`)
				raw = raw[escape:]
				continue
			}
			n = 2 * escape
		}
		out.Write(raw[:n])
		raw = raw[n:]
	}
}

// escapedUnit returns the UTF-16 unit of the \u escape at the beginning of raw, or 0.
func escapedUnit(raw []byte) rune {
	if len(raw) < 6 || raw[0] != '\\' || raw[1] != 'u' {
		return 0
	}
	unit, _ := strconv.ParseUint(string(raw[2:6]), 16, 16) // 0 after an error
	return rune(unit)
}

func validUTF8(s string) string {
	if utf8.ValidString(s) { // much faster than the function below
		return s
	}
	return strings.ToValidUTF8(s, "\ufffd")
}
