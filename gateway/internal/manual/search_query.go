package manual

import (
	"math"
	"slices"
	"strings"
	"unicode"
)

// Everybody may search, so a query must be cheap. The search ignores what is beyond these limits.
const (
	maxQueryChars = 200
	maxTerms      = 10
)

// stopWords are the words of a query that say nothing about its topic.
var stopWords = strings.Fields("a an and are can do does for happens how i in is it my of on the to what when where why with")

// query is what a reader looks for, in the form of [normalize].
type query struct {
	phrase string
	terms  []term
	absent []string // the words that no section has
}

// term is a word of a query.
type term struct {
	stem   string  // its beginning, after a space
	weight float64 // a rare word says more about the topic. The weights of a query add up to 1
}

// newQuery parses the text of a search. entries are the sections of the manual, which give each word its weight.
func newQuery(text string, entries []*entry) query {
	q := query{phrase: normalize(text)}
	words := strings.Fields(q.phrase)
	if topics := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return slices.Contains(stopWords, w) }); len(topics) > 0 {
		words = topics
	}
	var total float64
	for _, word := range words[:min(len(words), maxTerms)] {
		t := term{stem: " " + stem(word)}
		if t.weight = rarity(t.stem, entries); t.weight == 0 {
			q.absent = append(q.absent, word)
			continue
		}
		q.terms = append(q.terms, t)
		total += t.weight
	}
	for i := range q.terms {
		q.terms[i].weight /= total
	}
	return q
}

// rarity returns the inverse document frequency of a stem, or 0 if no entry has it.
func rarity(stem string, entries []*entry) float64 {
	var found float64
	for _, e := range entries {
		if strings.Contains(e.text, stem) {
			found++
		}
	}
	if found == 0 {
		return 0
	}
	return math.Log(1 + float64(len(entries))/found)
}

// normalize returns the words of a text in lower case, with one space before and after each.
func normalize(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return " " + strings.Join(words, " ") + " "
}

// stem removes the ending of an English word, so that "deleting" finds "delete", and "retries" finds "retry".
func stem(word string) string {
	for _, ending := range []string{"ing", "ion", "ies", "ed", "es", "s", "e", "y"} {
		// At least four letters must remain, or three before a plural s, as in "runs".
		if rest, ok := strings.CutSuffix(word, ending); ok && (len(rest) > 3 || len(rest) == 3 && ending == "s") {
			return rest
		}
	}
	return word
}

// allIn reports whether a normalized text has all terms of the query.
func (q query) allIn(normalized string) bool {
	return !slices.ContainsFunc(q.terms, func(t term) bool { return !strings.Contains(normalized, t.stem) })
}

// fit says how well a normalized text fits the query: up to 1 for its words, 2 if it has the phrase, and 3 if it is the phrase.
func (q query) fit(normalized string) (fit float64) {
	switch {
	case normalized == q.phrase:
		return 3
	case strings.Contains(normalized, q.phrase):
		return 2
	}
	for _, t := range q.terms {
		if strings.Contains(normalized, t.stem) {
			fit += t.weight
		}
	}
	return fit
}
