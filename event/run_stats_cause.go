package event

import (
	"cmp"
	"errors"
	"slices"
	"strings"
)

// This file has what statistics say about one cause of failures.

// Cause names a group of [ByCause]: the code of the error, a colon, and the class of the exception, as in "agent_failed:TypeError".
// Each part can be empty. In the code, "%" is written as "%25", and ":" as "%3A".
type Cause string

var causeEscaper = strings.NewReplacer("%", "%25", ":", "%3A")

// CauseOf returns the name of a cause.
func CauseOf(code, exception string) Cause {
	return Cause(causeEscaper.Replace(code) + ":" + exception)
}

// Check returns an error unless c has the form of a cause.
func (c Cause) Check() error {
	if !strings.Contains(string(c), ":") {
		return errors.New("must be CODE:EXCEPTION, such as agent_failed:TypeError. Without an exception, it ends with the colon")
	}
	return nil
}

// MaxRankedTexts is how many texts a [Ranking] has at most.
const MaxRankedTexts = 20

// Ranking has the most frequent texts of some runs, such as their messages.
type Ranking struct {
	Top       []RankedText `json:"top"`                 // the most frequent first
	OtherRuns uint64       `json:"otherRuns,omitempty"` // that have a text, and are not counted in Top
}

// RankedText is a text of a [Ranking].
type RankedText struct {
	Text string `json:"text"`
	Runs uint64 `json:"runs"`
	// AtLeast says that [Ranking.OtherRuns] can have further runs with this text. Only a sum of pages sets it: see [Ranking.Plus].
	AtLeast bool `json:"atLeast,omitempty"`
}

// NewRanking sorts texts, and keeps the most frequent ones.
func NewRanking(texts []RankedText) (r Ranking) {
	slices.SortFunc(texts, func(a, b RankedText) int { return cmp.Or(cmp.Compare(b.Runs, a.Runs), cmp.Compare(a.Text, b.Text)) })
	kept := min(len(texts), MaxRankedTexts)
	r.Top = append(r.Top, texts[:kept]...)
	for _, other := range texts[kept:] {
		r.OtherRuns += other.Runs
	}
	return r
}

// Plus returns the ranking of the runs of two pages. If a page has left texts out, the count of each text that it lacks is a
// lower bound.
func (r Ranking) Plus(other Ranking) Ranking {
	var texts []RankedText
	for _, t := range slices.Concat(r.Top, other.Top) {
		if !slices.ContainsFunc(texts, func(added RankedText) bool { return added.Text == t.Text }) {
			a, b := r.count(t.Text), other.count(t.Text)
			texts = append(texts, RankedText{Text: t.Text, Runs: a.Runs + b.Runs, AtLeast: a.AtLeast || b.AtLeast})
		}
	}
	sum := NewRanking(texts)
	sum.OtherRuns += r.OtherRuns + other.OtherRuns
	return sum
}

// count returns what the ranking knows about a text.
func (r Ranking) count(text string) RankedText {
	if i := slices.IndexFunc(r.Top, func(t RankedText) bool { return t.Text == text }); i >= 0 {
		return r.Top[i]
	}
	return RankedText{Text: text, AtLeast: r.OtherRuns > 0}
}
