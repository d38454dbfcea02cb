package event

import "strconv"

// HalfSurrogate reports whether a JSON string contains an escaped half of a surrogate pair without the other half. raw
// must be valid and have its quotes. Such a string is no Unicode text. A decoder replaces each half by U+FFFD, so two
// different strings could look the same. Deltas can contain halves, because the next delta can complete them. Names
// cannot.
func HalfSurrogate(raw string) bool {
	afterHigh := false
	for i := 0; i < len(raw); {
		// Read one escape or one byte. unit is the UTF-16 code unit of a \uXXXX escape, and 0 for anything else.
		unit, size := uint64(0), 1
		if raw[i] == '\\' && i+1 < len(raw) {
			size = 2
			if raw[i+1] == 'u' && i+6 <= len(raw) {
				unit, _ = strconv.ParseUint(raw[i+2:i+6], 16, 16) // valid JSON has four digits here
				size = 6
			}
		}
		i += size
		isLow := unit >= 0xdc00 && unit <= 0xdfff
		// A high half must be followed by a low half, and a low half must follow a high one.
		if isLow != afterHigh {
			return true
		}
		afterHigh = unit >= 0xd800 && unit <= 0xdbff
	}
	return afterHigh
}
