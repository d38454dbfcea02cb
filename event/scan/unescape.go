package scan

import (
	"bytes"
	"unicode/utf8"
)

// Text returns the decoded text of a JSON string's body, which is what stands between its quotes. The result can alias body.
func Text(body []byte) []byte {
	if bytes.IndexByte(body, '\\') < 0 {
		return body
	}
	return Unescape(body)
}

// Unescape decodes the body of a JSON string into WTF-8: UTF-8 in which half of a surrogate pair is written like any
// other code point.
func Unescape(body []byte) []byte {
	out := make([]byte, 0, len(body))
	for i := 0; i < len(body); {
		c := body[i]
		if c != '\\' || i+1 >= len(body) {
			out = append(out, c)
			i++
			continue
		}
		if body[i+1] == 'u' {
			if u := hex4(body, i+2); u >= 0 {
				i += 6
				// A high surrogate (D800 to DBFF) that is followed by a low one (DC00 to DFFF) is one code point above FFFF.
				if u >= 0xd800 && u < 0xdc00 && i+1 < len(body) && body[i] == '\\' && body[i+1] == 'u' {
					if lo := hex4(body, i+2); lo >= 0xdc00 && lo < 0xe000 {
						u = 0x10000 + (u-0xd800)<<10 + (lo - 0xdc00)
						i += 6
					}
				}
				out = appendWTF8(out, u)
				continue
			}
		}
		out = append(out, Unescaped(body[i+1]))
		i += 2
	}
	return out
}

// hex4 reads four hex digits at b[i], or returns -1.
func hex4(b []byte, i int) int {
	if i+4 > len(b) {
		return -1
	}
	u := 0
	for _, c := range b[i : i+4] {
		switch {
		case c >= '0' && c <= '9':
			u = u<<4 + int(c-'0')
		case c >= 'a' && c <= 'f':
			u = u<<4 + int(c-'a') + 10
		case c >= 'A' && c <= 'F':
			u = u<<4 + int(c-'A') + 10
		default:
			return -1
		}
	}
	return u
}

// appendWTF8 appends the code point u. utf8.AppendRune would replace a surrogate by U+FFFD, so its three bytes are written here.
func appendWTF8(out []byte, u int) []byte {
	if u >= 0xd800 && u < 0xe000 {
		return append(out, 0xe0|byte(u>>12), 0x80|byte(u>>6)&0xbf, 0x80|byte(u)&0xbf)
	}
	return utf8.AppendRune(out, rune(u))
}

// Unescaped returns the character that a backslash and c mean in a JSON string. c is not u.
func Unescaped(c byte) byte {
	switch c {
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return c
}
