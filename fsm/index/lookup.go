package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
	"sync"

	"github.com/runlog/runlog/event/encoding"
)

// A search looks up its terms in the words of each catalog. The result is the set of runs that can match, the candidates.
//
// The words of a catalog are one text of sorted entries between line feeds, such as "\ncat\nconcat\ndog\n". An entry is usually
// a word (see tokenizer.go). A lookup is a substring search in this text: the pattern "cat" finds "cat" and "concat", but
// "\ncat" finds only the first. Each entry has a list of the rows (runs) that contain it.

// Query is what a run must have in its words to be a candidate.
type Query struct {
	// patterns are parts of entries. A line feed at one end says that the entry must end there.
	patterns [][]byte
}

// maxPatterns limits the work of a lookup. With fewer patterns there can only be more candidates.
const maxPatterns = 32

// NewQuery returns the query for runs that have all of these terms. The terms must be normalised like the indexed texts: see
// AppendCanonical in package words.
func NewQuery(terms [][]byte) *Query {
	var patterns [][]byte
	add := func(entry []byte, begins, ends bool) {
		pattern := slices.Clone(entry)
		if begins {
			pattern = slices.Insert(pattern, 0, '\n')
		}
		if ends {
			pattern = append(pattern, '\n')
		}
		patterns = append(patterns, pattern)
	}
	for _, term := range terms {
		for from, to := range entries(term) {
			if isWide(term[from]) {
				// Chinese or Japanese text is stored as pairs of characters. A pair is a whole entry. A single character can
				// be either half of one.
				add(term[from:to], to-from > wideBytes, false)
			} else {
				// A term can begin and end in the middle of a word. So only the word boundaries inside the term are certain:
				// "at the do" gives the patterns "at\n", "\nthe\n" and "\ndo".
				add(term[from:to], from > 0, to < len(term))
			}
		}
		// A joint is an entry for the bytes around a space. It makes the order of a phrase's words count.
		for j := range joints(term) {
			add(j.entry(), true, true)
		}
	}
	// The longest patterns come first, because they match the fewest entries.
	slices.SortFunc(patterns, func(a, b []byte) int { return cmp.Or(len(b)-len(a), bytes.Compare(a, b)) })
	patterns = slices.CompactFunc(patterns, bytes.Equal)
	return &Query{patterns[:min(len(patterns), maxPatterns)]}
}

// sectionBuffers keeps a search from making garbage of the size of the whole index.
var sectionBuffers = sync.Pool{New: func() any { return new(wordList) }}

// Candidates returns the rows that can have a match. The set says nothing about runs whose words are not in the catalog (see
// [Listed]). Candidates calls pause after each pattern. If pause returns an error, the lookup ends with that error.
func (s *Catalog) Candidates(q *Query, pause func() error) (Set, error) {
	// all has the rows that match every pattern so far, and one has those that match the current pattern.
	all, one := FullSet(s.Len()), NewSet(s.Len())
	list := sectionBuffers.Get().(*wordList)
	defer sectionBuffers.Put(list)
	if err := list.readWords(s); err != nil {
		return nil, err
	}
	for i, pattern := range q.patterns {
		clear(one)
		at, end := list.rangeOf(pattern)
		if at = list.next(pattern, at, end); at < 0 {
			// No entry has this pattern, so there is no candidate. one is empty.
			return one, nil
		}
		// The lists are read only now, so a catalog without the first pattern saves that read.
		if i == 0 {
			if err := list.readLists(s); err != nil {
				return nil, err
			}
		}
		for ; at >= 0; at = list.next(pattern, list.endOf(at), end) {
			one.addList(list.rowsAt(at), s.Len())
		}
		if err := pause(); err != nil || !all.Intersect(one) {
			return all, err
		}
	}
	return all, nil
}

// wordList has the words of a catalog in memory, and for each entry the list of its rows. The marks are a sparse index from
// entries to their lists: see [wordList.rowsAt].
type wordList struct {
	words        []byte
	section      []byte
	marks, lists []byte // parts of section, which is the section of the lists: see catalog.go
}

func (l *wordList) readWords(s *Catalog) (err error) {
	if l.words, err = s.read(wordSection, l.words); err == nil && (len(l.words) == 0 || l.words[0] != '\n' || l.words[len(l.words)-1] != '\n') {
		return s.damage("the words lack a line feed")
	}
	return err
}

func (l *wordList) readLists(s *Catalog) (err error) {
	if l.section, err = s.read(listSection, l.section); err != nil {
		return err
	}
	r := encoding.Read(l.section)
	if count := r.Take(4); r.Err() == nil {
		l.marks = r.Take(markBytes * uint64(binary.BigEndian.Uint32(count)))
	}
	if l.lists = r.Rest(); r.Err() != nil {
		return s.damage("the marks cannot be read")
	}
	return nil
}

// rangeOf returns the part of the words in which a pattern can be. If the pattern must be at the beginning of an entry, a
// binary search finds that part, because the entries are sorted. Otherwise it is all of the words.
func (l *wordList) rangeOf(pattern []byte) (from, to int) {
	if pattern[0] != '\n' {
		return 0, len(l.words)
	}
	// compare compares the pattern with the beginning of the entry that contains the position at.
	compare := func(at int) int {
		entry := l.words[bytes.LastIndexByte(l.words[:at+1], '\n'):]
		return bytes.Compare(entry[:min(len(entry), len(pattern))], pattern)
	}
	last := len(l.words) - 1
	from = sort.Search(last, func(at int) bool { return compare(at) >= 0 })
	to = sort.Search(last, func(at int) bool { return compare(at) > 0 })
	return from, to + 1
}

// next returns a position within the first entry between from and to that has the pattern, or -1.
func (l *wordList) next(pattern []byte, from, to int) int {
	if from >= to {
		return -1
	}
	at := bytes.Index(l.words[from:to], pattern)
	if at < 0 {
		return -1
	}
	if pattern[0] == '\n' {
		at++ // from the line feed to the entry itself
	}
	return from + at
}

// endOf returns the position of the line feed that ends an entry.
func (l *wordList) endOf(at int) int { return at + bytes.IndexByte(l.words[at:], '\n') }

// rowsAt returns the stored list of the entry that contains the position at of the words. Only some entries have a mark, which
// has two fields: the position of the entry (0), and that of its list (1). So rowsAt goes to the last mark before at, and
// from there skips one list for each line feed.
func (l *wordList) rowsAt(at int) []byte {
	field := func(mark, i int) int { return int(binary.BigEndian.Uint32(l.marks[mark*markBytes+4*i:])) }
	mark := sort.Search(len(l.marks)/markBytes, func(mark int) bool { return field(mark, 0) > at }) - 1
	if mark < 0 || field(mark, 0) > at || field(mark, 1) > len(l.lists) {
		return nil
	}
	r := encoding.Read(l.lists[field(mark, 1):])
	for range bytes.Count(l.words[field(mark, 0):at], []byte{'\n'}) {
		r.Bytes()
	}
	return r.Bytes()
}
