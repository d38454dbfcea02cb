package scan

import (
	"bytes"
	"encoding/binary"
)

// wordScanBytes is how far Index reads 8 bytes at a time after a false match, before it uses bytes.IndexByte again.
const wordScanBytes = 512

// Index is [bytes.Index] for a pattern of at least two bytes. It is faster if the first of them is common in b, as dots and
// backslashes are in source code and logs.
func Index(b []byte, pattern string) int {
	for i := 0; ; i++ {
		n := bytes.IndexByte(b[i:], pattern[0])
		if i += n; n < 0 || len(b)-i < len(pattern) {
			return -1
		}
		if string(b[i:i+len(pattern)]) == pattern {
			return i
		}
		// A false match: skip the following bytes at which the first two bytes of the pattern cannot begin.
		i += withoutPair(b[i+1:min(i+wordScanBytes, len(b))], pattern[0], pattern[1])
	}
}

// withoutPair returns the length of a beginning of b in which first is never followed by second.
func withoutPair(b []byte, first, second byte) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	firsts, seconds := ones*uint64(first), ones*uint64(second)
	for ; n+9 <= len(b); n += 8 {
		word := b[n : n+9 : n+9]
		// Compare 8 positions at once. Byte k of differs is zero if word[k] is first and word[k+1] is second.
		differs := (binary.LittleEndian.Uint64(word) ^ firsts) | (binary.LittleEndian.Uint64(word[1:]) ^ seconds)
		if (differs-ones)&^differs&highs != 0 { // the usual bit trick for "one of its bytes is zero"
			break
		}
	}
	return n
}
