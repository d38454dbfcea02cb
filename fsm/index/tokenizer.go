package index

import "iter"

// How canonical text is divided into the entries of a catalog's list:
//
//   - A word is a sequence of ASCII letters, digits and other characters outside of ASCII.
//   - Chinese and Japanese have no spaces. So the characters from U+3000 to U+FFFF are wide: each two neighbours are an
//     entry, and so is one that stands alone.
//   - A joint is a hash of the two bytes on each side of a space. Joints tell a phrase from the same words in another order.

const wideBytes = 3

func isWide(c byte) bool { return c >= 0xe3 && c <= 0xef }

func inWord(c byte) bool {
	return c-'a' < 26 || c-'0' < 10 || c >= 0x80 && !isWide(c) // bytes wrap around, so each subtraction checks a range
}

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
			case inWord(c):
				for next < len(text) && inWord(text[next]) {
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
			if !yield(joint(sides * 0x85ebca6b >> (32 - jointBits))) {
				return
			}
		}
	}
}

// entry returns the joint as three bytes from 0x10 to 0x2f. No word has such bytes.
func (j joint) entry() []byte {
	return []byte{0x10 + byte(j>>10), 0x10 + byte(j>>5&31), 0x10 + byte(j&31)}
}
