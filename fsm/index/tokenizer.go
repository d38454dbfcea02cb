package index

import "iter"

// A catalog of the search index lists, for each entry, the runs that contain it. This file divides a text into entries. The
// text has the canonical form of package words: it has no upper case, and only single spaces. There are three kinds of entries:
//
//   - A word is a sequence of ASCII letters, digits, and non-ASCII characters that are not wide (see the next item).
//   - Chinese and Japanese have no spaces. So the characters from U+3000 to U+FFFF are called wide: each two neighbours are
//     an entry, and so is one that stands alone. The wide characters ABC give the entries AB and BC.
//   - A joint is a hash of the two bytes on each side of a space, such as "ed" and "ca" in "red car". Joints tell a phrase
//     from the same words in another order.

// wideBytes is the length of a wide character in UTF-8.
const wideBytes = 3

// isWide reports whether c is the first byte of a wide character.
func isWide(c byte) bool { return c >= 0xe3 && c <= 0xef }

// inWord says which bytes belong to words. A lookup is faster than comparisons, whose outcome the processor cannot predict.
var inWord = func() (table [256]bool) {
	for i := range table {
		c := byte(i)
		table[c] = 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c >= 0x80 && !isWide(c)
	}
	return table
}()

// entries returns where the words and the wide entries of a text begin and end. The text is valid UTF-8.
func entries(text []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		paired := false // the character at from is the second one of a pair
		for from := 0; from < len(text); {
			next, more := from+1, true
			switch c := text[from]; {
			case isWide(c):
				next = min(from+wideBytes, len(text))
				pair := next+wideBytes <= len(text) && isWide(text[next])
				if pair {
					more = yield(from, next+wideBytes)
				} else if !paired {
					more = yield(from, next)
				}
				paired = pair
			case inWord[c]:
				for next < len(text) && inWord[text[next]] {
					next++
				}
				more = yield(from, next)
			}
			if from = next; !more {
				return
			}
		}
	}
}

// joint is a hash with jointBits bits.
type joint uint16

const jointBits = 15

// joints returns the joints of a text.
func joints(text []byte) iter.Seq[joint] {
	return func(yield func(joint) bool) {
		for i := 2; i+2 < len(text); i++ {
			if text[i] != ' ' {
				continue
			}
			sides := uint32(text[i-2]) | uint32(text[i-1])<<8 | uint32(text[i+1])<<16 | uint32(text[i+2])<<24
			// Multiplicative hashing: the highest bits of the product are the hash.
			if !yield(joint(sides * 0x85ebca6b >> (32 - jointBits))) {
				return
			}
		}
	}
}

// entry returns the joint as three bytes from 0x10 to 0x2f, each with five of its bits. No word has such bytes.
func (j joint) entry() []byte {
	return []byte{0x10 + byte(j>>10), 0x10 + byte(j>>5&31), 0x10 + byte(j&31)}
}
