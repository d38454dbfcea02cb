package manual

import (
	"slices"
	"strings"
	"unicode"
)

// Everybody may search, so a query must be cheap. The search ignores what is beyond these limits.
const (
	maxQueryChars = 200
	maxStems      = 10
)

// fillers are the words of a question that say nothing about its topic.
var fillers = strings.Fields("a an and are can do does for how i in is it my of on the to what when where why with")

// query is what a reader looks for, in the form of [fold].
type query struct {
	phrase string
	stems  []string // the beginnings of its words, each after a space
}

func newQuery(text string) query {
	q := query{phrase: fold(text)}
	words := strings.Fields(q.phrase)
	if topics := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return slices.Contains(fillers, w) }); len(topics) > 0 {
		words = topics
	}
	for _, word := range words[:min(len(words), maxStems)] {
		q.stems = append(q.stems, " "+stem(word))
	}
	return q
}

// fold returns the words of a text in lower case, with one space before and after each.
func fold(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return " " + strings.Join(words, " ") + " "
}

// stem removes the ending of an English word, so that "deleting" finds "delete", and "retries" finds "retry".
func stem(word string) string {
	for _, ending := range []string{"ing", "ies", "ed", "es", "s", "e", "y"} {
		if rest, ok := strings.CutSuffix(word, ending); ok && (len(rest) > 3 || len(rest) == 3 && ending == "s") {
			return rest
		}
	}
	return word
}

// fit says how well a folded text fits the query: up to 1 for its words, and 2 for the exact phrase.
func (q query) fit(folded string) (fit float64) {
	if strings.Contains(folded, q.phrase) {
		return 2
	}
	for _, stem := range q.stems {
		if strings.Contains(folded, stem) {
			fit += 1 / float64(len(q.stems))
		}
	}
	return fit
}
