package manual

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

const (
	shownHits    = 20
	excerptWords = 40
)

// Search returns the page /docs/search, which links the sections that fit a text best.
func Search(text string) ([]byte, error) {
	text = fmt.Sprintf("%.*s", maxQueryChars, text)
	entries, err := allEntries()
	if err != nil {
		return nil, err
	}
	q := newQuery(text, entries)
	hits := find(q, entries)
	var b strings.Builder
	fmt.Fprintf(&b, "<h1>Search</h1>\n<p>%s</p>\n<ol class=\"hits\">\n", hitsSummary(q, len(hits)))
	for _, h := range hits[:min(len(hits), shownHits)] {
		label := h.page.title()
		if h.section.level > 1 {
			label += " › " + h.section.heading
		}
		fmt.Fprintf(&b, "<li><a href=\"%s#%s\">%s</a><p>%s</p></li>\n",
			nameOf(h.page.file), h.section.anchor, html.EscapeString(label), excerpt(q, h.passage))
	}
	b.WriteString("</ol>\n")
	return frame{file: "docs/search", title: "Search", query: text, main: b.String()}.render()
}

// hitsSummary returns the sentence above the list of hits, as HTML.
func hitsSummary(q query, hits int) string {
	switch {
	case len(q.absent) > 0:
		return fmt.Sprintf(`No section has “%s”. <a href="reference/glossary.md">The glossary</a> lists the manual's terms.`,
			html.EscapeString(strings.Join(q.absent, "” or “")))
	case hits == 0:
		return "Type the words that you look for."
	case hits == 1:
		return "One section matches."
	case hits > shownHits:
		return fmt.Sprintf("%d sections match. These are the best %d.", hits, shownHits)
	}
	return fmt.Sprintf("%d sections match.", hits)
}

// excerpt returns the words around the first match in a passage, as HTML with the matches marked.
func excerpt(q query, passage string) string {
	words := strings.Fields(passage)
	// fit is a score. It is 0 for a word that has nothing of the query.
	matches := func(word string) bool { return q.fit(normalize(word)) > 0 }
	// Begin a quarter of the excerpt before the first match. Near the end of the passage, begin earlier, to fill the excerpt.
	from := max(0, min(slices.IndexFunc(words, matches)-excerptWords/4, len(words)-excerptWords))
	to := min(from+excerptWords, len(words))
	var shown []string
	if from > 0 {
		shown = append(shown, "…")
	}
	for _, word := range words[from:to] {
		markup := html.EscapeString(word)
		if matches(word) {
			markup = "<mark>" + markup + "</mark>"
		}
		shown = append(shown, markup)
	}
	if to < len(words) {
		shown = append(shown, "…")
	}
	return strings.Join(shown, " ")
}
