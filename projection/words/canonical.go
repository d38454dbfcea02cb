package words

import (
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// caseFold has no state, so all goroutines can share it.
var caseFold = cases.Fold()

// pieceBytes is the approximate size of the pieces in which text outside of ASCII is converted. A position in the
// canonical form can be traced back only to the beginning of its piece.
const pieceBytes = 32

// canonical returns the form in which texts are compared: NFKC, without case, and with one space for each sequence of
// white space. It uses the memory of buf. It stops when the result is longer than limit, and then returns the position
// in text at which the last piece began.
func canonical(buf, text []byte, limit int) (out []byte, at int) {
	out = buf[:0]
	for i := 0; i < len(text) && len(out) <= limit; {
		at = i
		// An ASCII character can combine with the character after it.
		if c := text[i]; c < utf8.RuneSelf && (i+1 == len(text) || text[i+1] < utf8.RuneSelf) {
			if c = canonicalASCII[c]; c != ' ' || !endsWith(out, ' ') {
				out = append(out, c)
			}
			i++
			continue
		}
		i = pieceEnd(text, i)
		out = appendPiece(out, text[at:i])
	}
	return out, at
}

var canonicalASCII = func() (table [utf8.RuneSelf]byte) {
	for c := range table {
		if table[c] = byte(unicode.ToLower(rune(c))); unicode.IsSpace(rune(c)) {
			table[c] = ' '
		}
	}
	return table
}()

func endsWith(b []byte, c byte) bool { return len(b) > 0 && b[len(b)-1] == c }

// pieceEnd returns the end of the piece that begins at text[from]. No characters combine across this end.
func pieceEnd(text []byte, from int) int {
	for i := from; ; {
		i += max(1, norm.NFKC.NextBoundary(text[i:], true))
		if i >= len(text) || text[i] < utf8.RuneSelf || i-from >= pieceBytes {
			return min(i, len(text))
		}
	}
}

// appendPiece appends the canonical form of a piece. Case is folded in the decomposed form, as in the compatibility
// caseless match of the Unicode Standard, section 3.13.
func appendPiece(out, piece []byte) []byte {
	folded := norm.NFKC.Bytes(dropDots(caseFold.Bytes(norm.NFKD.Bytes(piece))))
	for _, r := range string(folded) {
		if !unicode.IsSpace(r) {
			out = utf8.AppendRune(out, unicode.ToLower(r)) // Fold swaps the two cases of Cherokee
		} else if !endsWith(out, ' ') {
			out = append(out, ' ')
		}
	}
	return out
}

// dropDots makes the Turkish letters İ and ı equal to i, because the language of a text is not known. It changes text.
func dropDots(text []byte) []byte {
	const dotless, dot = "ı", "\u0307"
	out := text[:0]
	for i := 0; i < len(text); i++ {
		switch pair := text[i:min(i+2, len(text))]; {
		case string(pair) == dotless:
			out = append(out, 'i')
			i++
		case string(pair) == dot && endsWith(out, 'i'):
			i++
		default:
			out = append(out, text[i])
		}
	}
	return out
}
