package manual

import (
	"fmt"
	"html"
	"net/url"
	"path"
	"slices"
	"strings"
)

const (
	shownHits    = 20
	excerptWords = 40
)

// MaxNameBytes limits the name for [NotFound]. Each link of that page repeats the way back to /docs/, which grows with the name.
const MaxNameBytes = 200

// Search returns the page /docs/search, which links the sections that fit a text best.
func Search(text string) ([]byte, error) {
	return searchPage("search", "Search", "", text)
}

// NotFound returns the page for an unknown address /docs/{name}. It searches for the words of the name's last part. The name is
// escaped as in the address, so that each of its slashes begins a part.
func NotFound(name string) ([]byte, error) {
	last := path.Base(name)
	if unescaped, err := url.PathUnescape(last); err == nil {
		last = unescaped
	}
	words := strings.TrimSpace(normalize(strings.TrimSuffix(last, path.Ext(last))))
	const lead = "<p>This version of the manual has no such page. Here is a search for its name.</p>\n"
	return searchPage(name, "Page not found", lead, words)
}

// searchPage returns the page /docs/{name} with the hits of a text. lead is the HTML above them.
func searchPage(name, title, lead, text string) ([]byte, error) {
	text = fmt.Sprintf("%.*s", maxQueryChars, text)
	entries, err := allEntries()
	if err != nil {
		return nil, err
	}
	q := newQuery(text, entries)
	hits, root := find(q, entries), Root(name)
	var b strings.Builder
	fmt.Fprintf(&b, "<h1>%s</h1>\n%s<p>%s</p>\n<ol class=\"hits\">\n", title, lead, hitsSummary(q, len(hits), root))
	for _, h := range hits[:min(len(hits), shownHits)] {
		label := h.page.title()
		if h.section.level > 1 {
			label += " › " + h.section.heading
		}
		fmt.Fprintf(&b, "<li><a href=\"%s#%s\">%s</a><p>%s</p></li>\n",
			root+nameOf(h.page.file), h.section.anchor, html.EscapeString(label), excerpt(q, h.passage))
	}
	b.WriteString("</ol>\n")
	return frame{file: "docs/" + name, title: title, query: text, main: b.String()}.render()
}

// hitsSummary returns the sentence above the list of hits, as HTML. root is the relative address of /docs/.
func hitsSummary(q query, hits int, root string) string {
	switch {
	case len(q.absent) > 0:
		return fmt.Sprintf(`No section has “%s”. <a href="%sreference/glossary.md">The glossary</a> lists the manual's terms.`,
			html.EscapeString(strings.Join(q.absent, "” or “")), root)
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
