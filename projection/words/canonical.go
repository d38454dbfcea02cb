package words

import (
	"bytes"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// caseFold has no state, so all goroutines can share it.
var caseFold = cases.Fold()

// Most characters are "plain": they can be converted one by one (see [plainForm]). Other text is converted in pieces, and
// pieceBytes is their approximate size. A position in the canonical form can be traced back only to the beginning of its piece.
const pieceBytes = 32

// canonical appends to buf the form in which texts are compared: NFKC, without case and invisible characters, with the quotes and
// dashes of a keyboard, and with one space for each sequence of white space. It stops when the result is longer than limit, and
// then returns the position in text at which the last piece began.
//
// It has two fast paths: for ASCII, and for plain characters (see [plainForm]). All other text is converted in pieces.
func canonical(buf, text []byte, limit int) (out []byte, at int) {
	out = buf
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
		if r, size := plainAt(text[i:]); r != 0 && (i+size == len(text) || beginsPlain(text[i+size:])) {
			if r != ' ' || !endsWith(out, ' ') {
				out = utf8.AppendRune(out, r)
			}
			i += size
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

// plainForms caches the results of plainForm, because Unicode's algorithms take many times longer than a lookup. An
// element is 0 until it is needed, and then the result plus 1.
var plainForms [1 << 16]atomic.Int32

// plainAt returns the [plainForm] and the size of the first character of text.
func plainAt(text []byte) (form rune, size int) {
	r, size := utf8.DecodeRune(text)
	if r == utf8.RuneError || int(r) >= len(plainForms) {
		return 0, size
	}
	known := plainForms[r].Load()
	if known == 0 {
		known = plainForm(text[:size]) + 1
		plainForms[r].Store(known)
	}
	return known - 1, size
}

func beginsPlain(text []byte) bool {
	form, _ := plainAt(text)
	return form != 0
}

// plainForm returns the canonical form of a character if this is one character, and never combines with the character
// before it. This is true for most letters of most scripts. Otherwise it returns 0.
func plainForm(char []byte) rune {
	out := appendPiece(nil, char)
	form, size := utf8.DecodeRune(out)
	if size == 0 || size != len(out) || !norm.NFKC.Properties(char).BoundaryBefore() || !norm.NFKC.Properties(out).BoundaryBefore() {
		return 0
	}
	return form
}

func endsWith(b []byte, c byte) bool { return len(b) > 0 && b[len(b)-1] == c }

// partEnd returns the end of the first part of a text. Callers convert a long text in parts of about 8 KiB, so that they can
// pause between them. A part can have many pieces. No characters combine across its end.
func partEnd(text []byte) int {
	const partBytes = 8 << 10
	from := partBytes
	for from < len(text) && from < partBytes+utf8.UTFMax && !utf8.RuneStart(text[from]) {
		from++
	}
	if from >= len(text) {
		return len(text)
	}
	return pieceEnd(text, from)
}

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
	// From the inside out: decompose, fold the case, replace typographic characters, merge the Turkish i's, and compose again.
	folded := norm.NFKC.Bytes(dropDots(bytes.Map(keyboardForm, caseFold.Bytes(norm.NFKD.Bytes(piece)))))
	for _, r := range string(folded) {
		if !unicode.IsSpace(r) {
			out = utf8.AppendRune(out, unicode.ToLower(r)) // ToLower is for Cherokee, whose two cases Fold only swaps
		} else if !endsWith(out, ' ') {
			out = append(out, ' ')
		}
	}
	return out
}

// keyboardForm returns the character that people type for r, or -1 if they do not see r.
func keyboardForm(r rune) rune {
	switch r {
	case '‘', '’', '‚', '‛', '‹', '›', 'ʼ', '′':
		return '\''
	case '“', '”', '„', '‟', '«', '»':
		return '"'
	case '‐', '‒', '–', '—', '―', '−':
		return '-'
	}
	if unicode.In(r, unicode.Cf, unicode.Variation_Selector) {
		return -1
	}
	return r
}

// dropDots makes the Turkish letters İ and ı equal to i, because the language of a text is not known. It changes text in place.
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
