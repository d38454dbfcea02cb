package words

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The size of a snippet, in characters.
const (
	snippetBefore = 50
	snippetAfter  = 150
	snippetSlack  = 20 // a snippet loses at most this much at each end, so that it does not divide a word
)

// Snippet returns the text around the match, on one line. "…" shows where text is left out.
func (m Match) Snippet() string {
	// The search has found the match in the canonical form of m.text[m.from:], which has no case and single spaces. m.at is an
	// index in that form. Converting the text again up to m.at gives the index in the original.
	_, inOriginal := canonical(nil, m.text[m.from:], m.at)
	from, to := m.from+inOriginal, m.from+inOriginal
	for n := 0; n < snippetBefore && from > 0; n++ {
		_, size := utf8.DecodeLastRune(m.text[:from])
		from -= size
	}
	for n := 0; n < snippetAfter && to < len(m.text); n++ {
		_, size := utf8.DecodeRune(m.text[to:])
		to += size
	}
	snippet := m.text[from:to]
	var before, after string
	if from > 0 {
		before = "… "
		if i := bytes.IndexFunc(snippet, unicode.IsSpace); i >= 0 && i < snippetSlack {
			snippet = snippet[i:]
		}
	}
	if to < len(m.text) {
		after = " …"
		if i := bytes.LastIndexFunc(snippet, unicode.IsSpace); i >= 0 && len(snippet)-i < snippetSlack {
			snippet = snippet[:i]
		}
	}
	return before + strings.Join(strings.Fields(strings.ToValidUTF8(string(snippet), "\uFFFD")), " ") + after
}
