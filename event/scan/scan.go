package scan

import "bytes"

// This file finds where JSON values end, and which type they have.

// SkipSpace returns the index of the first byte from b[i] that is not white space.
func SkipSpace(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == '\t' || b[i] == '\n' || b[i] == '\r') {
		i++
	}
	return i
}

// StringEnd returns the index after the string that opens at b[i], or -1.
func StringEnd(b []byte, i int) int {
	for j := i + 1; j < len(b); {
		n := bytes.IndexByte(b[j:], '"')
		if n < 0 {
			return -1
		}
		j += n
		// Count the backslashes before this quote. With an even number, the quote is not escaped and ends the string.
		back := j
		for back > i+1 && b[back-1] == '\\' {
			back--
		}
		if (j-back)%2 == 0 {
			return j + 1
		}
		j++
	}
	return -1
}

// ValueEnd returns the index after the value that starts at b[i], or -1.
func ValueEnd(b []byte, i int) int {
	if i >= len(b) {
		return -1
	}
	switch b[i] {
	case '"':
		return StringEnd(b, i)
	case '{', '[':
		return bracketEnd(b, i)
	}
	start := i
	for i < len(b) && !endsScalar(b[i]) {
		i++
	}
	if i == start {
		return -1
	}
	return i
}

func endsScalar(c byte) bool {
	switch c {
	case ',', ']', '}', ' ', '\t', '\r', '\n', ':', '"', '{', '[':
		return true
	}
	return false
}

// bracketEnd returns the index after the bracket that closes the one at b[i], or -1.
func bracketEnd(b []byte, i int) int {
	for open := 0; i < len(b); {
		switch b[i] {
		case '{', '[':
			open++
		case '}', ']':
			if open--; open == 0 {
				return i + 1
			}
		case '"':
			if i = StringEnd(b, i); i < 0 {
				return -1
			}
			continue
		}
		i++
	}
	return -1
}

// Depth returns the maximum number of open brackets in b.
func Depth(b []byte) int {
	depth, deepest := 0, 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '{', '[':
			depth++
			deepest = max(deepest, depth)
		case '}', ']':
			depth--
		case '"':
			end := StringEnd(b, i)
			if end < 0 {
				return deepest
			}
			i = end - 1
		}
	}
	return deepest
}

// Offset returns the index in whole at which part starts. part must be a slice of whole up to whole's capacity, as all
// parts are that this package returns.
func Offset(whole, part []byte) int { return cap(whole) - cap(part) }

// IsObject reports whether a value is an object.
func IsObject(raw []byte) bool { return len(raw) > 0 && raw[0] == '{' }

// IsArray reports whether a value is an array.
func IsArray(raw []byte) bool { return len(raw) > 0 && raw[0] == '[' }

// IsString reports whether a value is a string.
func IsString(raw []byte) bool { return len(raw) > 1 && raw[0] == '"' }

// IsNull reports whether a value is null.
func IsNull(raw []byte) bool { return string(raw) == "null" }
