package privatelist

import (
	"cmp"
	"encoding/json"
	"slices"
)

// assembly collects the items of one save from the records before it.
type assembly struct {
	items  []json.RawMessage // nil for an item that is not found yet
	base   string            // the record whose list has the missing items
	wanted []gap
}

// gap is a run of missing items.
type gap struct {
	at     int   // the index of its first item in the save
	source Range // where the items are in the list of the base
}

func newAssembly(save *Record) *assembly {
	a := &assembly{items: make([]json.RawMessage, save.length()), base: save.ID}
	if len(a.items) > 0 {
		a.wanted = []gap{{0, Range{0, len(a.items)}}}
	}
	return a
}

func (a *assembly) isComplete() bool { return len(a.wanted) == 0 }

// take uses the record that is the base, and makes the record before it the base. It returns false if the record's list is too
// short, which no package writes.
func (a *assembly) take(r *Record) bool {
	length := r.length()
	if slices.ContainsFunc(a.wanted, func(g gap) bool { return g.source[1] > length }) {
		return false
	}
	if r.isSave() {
		a.wanted = throughRanges(a.wanted, r.Keep)
	} else {
		a.wanted = a.fill(r)
	}
	a.base = r.After
	return true
}

// fill copies the wanted items that a record adds, and returns the gaps that remain.
func (a *assembly) fill(r *Record) (rest []gap) {
	for _, g := range a.wanted {
		start, end := g.source[0], g.source[1]
		firstAdded := min(max(start, r.At), end)
		if start < firstAdded {
			rest = append(rest, gap{g.at, Range{start, firstAdded}})
		}
		if firstAdded < end {
			copy(a.items[g.at+firstAdded-start:], r.Add[firstAdded-r.At:end-r.At])
		}
	}
	return rest
}

// throughRanges translates gaps from a list that consists of ranges to the list from which these are taken.
func throughRanges(gaps []gap, ranges []Range) (translated []gap) {
	ends, length := make([]int, len(ranges)), 0
	for i, r := range ranges {
		length += r.length()
		ends[i] = length
	}
	for _, g := range gaps {
		for index := g.source[0]; index < g.source[1]; {
			i, _ := slices.BinarySearch(ends, index+1)
			start := ranges[i][1] - (ends[i] - index)
			n := min(g.source[1], ends[i]) - index
			translated = append(translated, gap{g.at + index - g.source[0], Range{start, start + n}})
			index += n
		}
	}
	return translated
}

// parts returns the items in order. With isBaseKnown, each gap becomes a range of the base's list. Otherwise it is left out.
func (a *assembly) parts(isBaseKnown bool) []Part {
	parts, next := []Part{}, 0
	addItemsBefore := func(end int) {
		if next < end {
			parts = append(parts, Part{Items: a.items[next:end]})
		}
	}
	slices.SortFunc(a.wanted, func(x, y gap) int { return cmp.Compare(x.at, y.at) })
	for _, g := range a.wanted {
		addItemsBefore(g.at)
		if isBaseKnown {
			parts = append(parts, Part{Known: &g.source})
		}
		next = g.at + g.source.length()
	}
	addItemsBefore(len(a.items))
	return parts
}

// size returns the bytes of the items. An item can be in a list many times, although it is stored once.
func (a *assembly) size() (bytes int) {
	for _, item := range a.items {
		bytes += len(item)
	}
	return bytes
}
