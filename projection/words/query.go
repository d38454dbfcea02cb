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

// Terms returns the words and phrases of the query in canonical form. The caller must not change them.
func (q *Query) Terms() [][]byte { return q.terms }
