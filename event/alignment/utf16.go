package alignment

import (
	"bytes"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// Text is compared in UTF-16 units, because producers divide deltas between units: the two halves of one character can
// be in two deltas. The normal form encodes each unit separately, as UTF-8 encodes a code point of that number (CESU-8,
// Unicode Technical Report 26, but single halves are allowed). So the normal forms of two strings, joined, are the
// normal form of the joined string. JSON escapes make no difference.
//
// The "body" of a JSON string is what stands between its quotes, with its escapes. The BMP is the characters up to U+FFFF, which
// have one unit. All others have two, a surrogate pair.

// units returns the normal form of the text in the body of a JSON string, which must be valid. The result can alias
// body.
func units(body []byte) []byte {
	if !needsNormalizing(body) {
		return body
	}
	out := make([]byte, 0, len(body)+len(body)/2)
	for len(body) > 0 {
		var u [2]uint16
		n, isPair := unitsAt(body, &u)
		// An ASCII character, or one byte of a UTF-8 character within the BMP, is already in normal form.
		if n == 1 && body[0] < 0xf0 && body[0] != '\\' {
			out = append(out, body[0])
		} else {
			out = appendUnit(out, u[0])
			if isPair {
				out = appendUnit(out, u[1])
			}
		}
		body = body[n:]
	}
	return out
}

// needsNormalizing reports whether the normal form of body can differ from body: it has an escape, or a byte from 0xf0 on, which
// begins a character outside the BMP.
func needsNormalizing(body []byte) bool {
	if bytes.IndexByte(body, '\\') >= 0 {
		return true
	}
	for _, c := range body {
		if c >= 0xf0 {
			return true
		}
	}
	return false
}

// unitsAt reads the first part of the body of a JSON string, and returns its length n in bytes. The part is one of these:
//
//   - an escape. Its unit goes into u[0].
//   - a character outside the BMP. Its two units go into u, and isPair is true.
//   - one byte that the normal form does not change. Then n is 1, and u is not set.
func unitsAt(body []byte, u *[2]uint16) (n int, isPair bool) {
	switch c := body[0]; {
	case c == '\\' && len(body) >= 2:
		if body[1] != 'u' || len(body) < 6 {
			u[0] = uint16(scan.Unescaped(body[1]))
			return 2, false
		}
		for _, d := range body[2:6] {
			u[0] = u[0]<<4 | uint16(hexDigit(d))
		}
		return 6, false
	case c >= 0xf0:
		r, size := utf8.DecodeRune(body)
		if r < 0x10000 { // not UTF-8: ParseEvent rejects this
			u[0] = uint16(r)
			return size, false
		}
		// Split the character into its surrogate pair.
		r -= 0x10000
		u[0], u[1] = uint16(0xd800+r>>10), uint16(0xdc00+r&0x3ff)
		return size, true
	}
	return 1, false
}

func hexDigit(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c >= 'a':
		return c - 'a' + 10
	}
	return c - 'A' + 10
}

// appendUnit encodes one UTF-16 unit in one to three bytes, as UTF-8 encodes a code point of that number.
func appendUnit(out []byte, u uint16) []byte {
	// 0x80|b&0xbf is a continuation byte: the bits 10, and then the low six bits of b.
	switch {
	case u < 0x80:
		return append(out, byte(u))
	case u < 0x800:
		return append(out, 0xc0|byte(u>>6), 0x80|byte(u)&0xbf)
	}
	return append(out, 0xe0|byte(u>>12), 0x80|byte(u>>6)&0xbf, 0x80|byte(u)&0xbf)
}

func unitSize(u uint16) int {
	switch {
	case u < 0x80:
		return 1
	case u < 0x800:
		return 2
	}
	return 3
}

// afterUnits returns the body of a JSON string without the first n bytes of its normal form. These must end between two
// units. The rest is kept as written where possible.
func afterUnits(body []byte, n int) []byte {
	for n > 0 && len(body) > 0 {
		var u [2]uint16
		size, isPair := unitsAt(body, &u)
		switch {
		case size == 1:
			n--
		// The cut is between the two halves of a surrogate pair. The second half alone can only be written as an escape.
		case isPair && n == unitSize(u[0]):
			return append(appendEscape(nil, u[1]), body[size:]...)
		case isPair:
			n -= unitSize(u[0]) + unitSize(u[1])
		default:
			n -= unitSize(u[0])
		}
		body = body[size:]
	}
	return body
}

func appendEscape(out []byte, u uint16) []byte {
	const hex = "0123456789abcdef"
	return append(out, '\\', 'u', hex[u>>12], hex[u>>8&15], hex[u>>4&15], hex[u&15])
}
