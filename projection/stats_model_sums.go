package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// maxRunModels is how many models the usage of one run has at most, beside the rest.
const maxRunModels = 1000

// modelKey names a row of usage.
type modelKey struct {
	provider, model string
	isRest          bool
}

func modelKeyOf(u *event.ModelUsage) modelKey { return modelKey{u.Provider, u.Model, u.Rest} }

// modelSums adds up tokens by model. The zero value has no rows.
type modelSums struct {
	rows    []event.ModelUsage // in the order of their first tokens
	indexes map[modelKey]int   // in rows
	bytes   int                // the estimated size of rows
}

func (s *modelSums) has(u *event.ModelUsage) bool {
	_, known := s.indexes[modelKeyOf(u)]
	return known
}

func (s *modelSums) add(u event.ModelUsage) {
	key := modelKeyOf(&u)
	if i, known := s.indexes[key]; known {
		AddUsage(&s.rows[i], u)
		return
	}
	put(&s.indexes, key, len(s.rows))
	s.rows = append(s.rows, u)
	s.bytes += overhead + len(u.Provider) + len(u.Model)
}

// asRest returns the tokens of u without its names.
func asRest(u event.ModelUsage) event.ModelUsage {
	u.Provider, u.Model, u.Rest = "", "", true
	return u
}

// runUsage adds up the tokens of one run by model, in limited memory. If the run has too many models, those with the most tokens
// keep their rows, because a row without names has no price. The zero value has no tokens.
type runUsage struct{ sums modelSums }

func (r *runUsage) add(u event.ModelUsage) {
	// With twice the room, one sort serves many models.
	if r.sums.add(u); len(r.sums.rows) > 2*maxRunModels {
		r.sums = limitedSums(r.sums.rows)
	}
}

// list returns a copy of the rows.
func (r *runUsage) list() []event.ModelUsage {
	if len(r.sums.rows) <= maxRunModels {
		return slices.Clone(r.sums.rows)
	}
	return limitedSums(r.sums.rows).rows
}

// limitedSums moves all but the [maxRunModels] largest rows into the rest.
func limitedSums(rows []event.ModelUsage) (sums modelSums) {
	for i, u := range slices.SortedFunc(slices.Values(rows), event.ModelUsage.Compare) {
		if i >= maxRunModels {
			u = asRest(u)
		}
		sums.add(u)
	}
	return sums
}

// usageList collects the entries of a run's usage. It sums them up by model only if they are too many, because that needs a map,
// and statistics decode millions of short lists. The zero value is empty.
type usageList struct {
	entries []event.ModelUsage
	sums    *runUsage // replaces entries
}

func (l *usageList) add(u event.ModelUsage) {
	switch {
	case l.sums != nil:
		l.sums.add(u)
	case len(l.entries) < maxRunModels:
		l.entries = append(l.entries, u)
	default:
		l.sums = new(runUsage)
		for _, entry := range append(l.entries, u) {
			l.sums.add(entry)
		}
	}
}

func (l *usageList) list() []event.ModelUsage {
	if l.sums != nil {
		return l.sums.list()
	}
	return l.entries
}
