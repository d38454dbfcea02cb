package manual

import (
	"cmp"
	"slices"
	"strings"
	"sync"
)

// entry is a section of the manual, with its texts in the form of [normalize]. The manual is small, so each search scans
// all entries.
type entry struct {
	page          page
	section       section
	heading, text string // text includes the page's title and the heading
	passages      []string
}

var allEntries = sync.OnceValues(func() ([]*entry, error) {
	pages, err := allPages()
	return entriesOf(pages), err
})

func entriesOf(pages []page) (entries []*entry) {
	for _, p := range pages {
		for _, s := range p.sections {
			e := &entry{page: p, section: s, heading: normalize(s.heading)}
			for _, passage := range s.passages {
				e.passages = append(e.passages, normalize(passage))
			}
			e.text = normalize(p.title()) + e.heading + strings.Join(e.passages, "")
			entries = append(entries, e)
		}
	}
	return entries
}

// hit is a section that has words of a query.
type hit struct {
	*entry
	score   float64
	passage string // the one that fits best
}

// weights put a guide before the reference, and both before the pages for contributors.
var weights = map[string]float64{guides: 1, reference: 0.9, forContributors: 0.4}

// guideTitleFit is the fit of a guide's title that has all words of the query. It is above each result of [query.fit], so the guide
// comes before code and other headings that have the very phrase.
const guideTitleFit = 4

// find returns the hits of a query, the best first.
func find(q query, entries []*entry) (hits []hit) {
	for _, e := range entries {
		if h, ok := e.match(q); ok {
			hits = append(hits, h)
		}
	}
	slices.SortStableFunc(hits, func(a, b hit) int { return cmp.Compare(b.score, a.score) })
	return hits
}

// match scores a section by its heading, by its best passage, and by how much of its text is about the query.
func (e *entry) match(q query) (h hit, ok bool) {
	var density float64 // below 1
	// Each word adds up to its weight, and repetitions add less and less. For half of the weight, a section needs the word once,
	// and once more for each 1,000 bytes of its text.
	for _, t := range q.terms {
		count := float64(strings.Count(e.text, t.stem))
		density += t.weight * count / (count + 1 + float64(len(e.text))/1000)
	}
	if density == 0 {
		return hit{}, false
	}
	var best float64
	for i, passage := range e.passages {
		if fit := q.fit(passage); i == 0 || fit > best {
			best, h.passage = fit, e.section.passages[i]
		}
	}
	heading := q.fit(e.heading)
	if e.section.level == 1 && e.page.part() == guides && q.allIn(e.heading) {
		heading = guideTitleFit
	}
	// The score has the heading, the better of heading and best passage, and twice the density. The part of the manual scales it.
	h.entry, h.score = e, (heading+max(heading, best)+2*density)*weights[e.page.part()]
	return h, true
}
