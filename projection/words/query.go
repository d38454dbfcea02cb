package words

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits of a query.
const (
	MaxBytes = 1024
	MaxTerms = 64 // words and phrases
)

// Query is a parsed query. Only one goroutine can use it.
type Query struct {
	terms   [][]byte // words and phrases in the form of [canonical]: normalized, and without case
	buf     []byte   // the canonical form of the part of a text that Find searches now
	longest int      // the length of the longest term

	// Pause is called between the parts of a long text, so that other work can go on. If it returns false, Find gives up.
	Pause func() bool
}

// Parse reads a query: words with white space between them, and phrases in double quotes. A phrase without a closing
// quote ends with the query. The text of an error continues a sentence that begins with the name of the query.
func Parse(query string) (*Query, error) {
	if len(query) > MaxBytes {
		return nil, fmt.Errorf("must have at most %d bytes", MaxBytes)
	}
	if !utf8.ValidString(query) {
		return nil, errors.New("must be UTF-8")
	}
	q := new(Query)
	// keyboardForm turns typographic quotes into those of a keyboard, so that they also enclose a phrase.
	for i, part := range strings.Split(strings.Map(keyboardForm, query), `"`) {
		terms := []string{part}
		if i%2 == 0 { // outside of quotes
			terms = strings.Fields(part)
		}
		for _, term := range terms {
			q.add(term)
		}
	}
	switch {
	case len(q.terms) == 0:
		return nil, errors.New("must contain a word")
	case len(q.terms) > MaxTerms:
		return nil, fmt.Errorf("must have at most %d words and phrases", MaxTerms)
	}
	return q, nil
}

func (q *Query) add(text string) {
	term, _ := canonical(nil, []byte(text), math.MaxInt)
	term = bytes.Trim(term, " ")
	if len(term) > 0 && !slices.ContainsFunc(q.terms, func(t []byte) bool { return bytes.Equal(t, term) }) {
		q.terms, q.longest = append(q.terms, term), max(q.longest, len(term))
	}
}

// Match is the position of a query's first word in a text. Find converts a text to canonical form in parts of about 8 KiB, and
// the conversion changes lengths. So the position has two numbers.
type Match struct {
	text []byte
	from int // the index in text at which the part with the match begins
	at   int // the index of the match in the canonical form of text[from:]
}

// Find reports whether each word and each phrase of the query is in one of the texts.
func (q *Query) Find(texts [][]byte) (m Match, ok bool) {
	var found uint64 // one bit for each term
	// all is the value of found when each term is found. MaxTerms is also the number of bits.
	all := uint64(math.MaxUint64) >> (MaxTerms - len(q.terms))
	for _, text := range texts {
		q.buf = q.buf[:0]
		for from := 0; from < len(text); {
			if from > 0 && q.Pause != nil && !q.Pause() {
				return Match{}, false
			}
			kept := copy(q.buf, q.buf[max(0, len(q.buf)-q.longest):]) // a term can begin in the part before
			to := from + partEnd(text[from:])
			q.buf, _ = canonical(q.buf[:kept], text[from:to], math.MaxInt)
			for i, term := range q.terms {
				if found&(1<<i) != 0 {
					continue
				}
				if at := bytes.Index(q.buf, term); at >= 0 {
					found |= 1 << i
					if i == 0 {
						// q.buf begins with the kept bytes of the part before. A match that begins in them gets the position 0.
						m = Match{text, from, max(0, at-kept)}
					}
				}
			}
			from = to
			if found == all {
				return m, true
			}
		}
	}
	return Match{}, false
}

// Terms returns the words and phrases of the query in canonical form. The caller must not change them.
func (q *Query) Terms() [][]byte { return q.terms }

// AppendCanonical appends the form of a text in which [Query.Find] looks for the terms. It is valid UTF-8. It calls pause
// between the parts of a long text, and ends with its error.
func AppendCanonical(buf, text []byte, pause func() error) ([]byte, error) {
	for {
		end := partEnd(text)
		buf, _ = canonical(buf, text[:end], math.MaxInt)
		if text = text[end:]; len(text) == 0 {
			return buf, nil
		}
		if err := pause(); err != nil {
			return buf, err
		}
	}
}
