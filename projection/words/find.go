package words

import (
	"bytes"
	"math"
	"math/bits"
)

// This file looks for the terms of a query in texts. It converts a text to canonical form in parts of about 8 KiB, so that a long
// text needs little memory. A term can begin in one part and end in the next, so each part is searched together with the end of
// the part before, its "overlap".
//
// The canonical form is normalized and has no case. The terms, which are the query's words and phrases, have it already.

// Match is the position of a query's first word in a text. The conversion of a part changes lengths, so the position has two numbers.
type Match struct {
	text []byte
	from int // the index in text at which the part with the match begins
	at   int // the index of the match in the canonical form of text[from:]
}

// termSet has one bit for each term of a query, so [MaxTerms] is its size.
type termSet uint64

func (s termSet) has(i int) bool { return s&(1<<i) != 0 }
func (s *termSet) add(i int)     { *s |= 1 << i }
func (s termSet) len() int       { return bits.OnesCount64(uint64(s)) }

// Find reports whether each word and each phrase of the query is in one of the texts.
func (q *Query) Find(texts [][]byte) (m Match, ok bool) {
	var found termSet
	for _, text := range texts {
		q.buf = q.buf[:0]
		for from := 0; from < len(text); {
			if from > 0 && q.Pause != nil && !q.Pause() {
				return Match{}, false
			}
			to := from + partEnd(text[from:])
			overlap := q.loadPart(text[from:to])
			for i, term := range q.terms {
				if found.has(i) {
					continue
				}
				at := bytes.Index(q.buf, term)
				if at < 0 {
					continue
				}
				found.add(i)
				if i == 0 { // a match that begins in the overlap gets the start of the part
					m = Match{text: text, from: from, at: max(0, at-overlap)}
				}
			}
			if found.len() == len(q.terms) {
				return m, true
			}
			from = to
		}
	}
	return Match{}, false
}

// loadPart fills q.buf with the overlap and the canonical form of the next part. It returns the length of the overlap.
func (q *Query) loadPart(part []byte) (overlap int) {
	overlap = min(len(q.buf), q.longest)
	copy(q.buf, q.buf[len(q.buf)-overlap:])
	q.buf, _ = canonical(q.buf[:overlap], part, math.MaxInt)
	return overlap
}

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
