package stats

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// Counts of pages add up, because each run is in one page. Percentiles do not, so a row has them only if one page has all its
// durations.

// addPage adds the page with the next older runs to sum.
func addPage(sum, older *event.Stats, by event.Grouping) {
	sum.Since, sum.Complete = older.Since, older.Complete
	sum.Runs, sum.Waits = addCounts(sum.Runs, older.Runs), addCounts(sum.Waits, older.Waits)
	sum.ArchivedRuns += older.ArchivedRuns
	sum.Tokens, sum.Cost = sum.Tokens.Plus(older.Tokens), sum.Cost.Plus(older.Cost)

	sum.Tools = addRows(sum.Tools, older.Tools, keyOfTool, addTool)
	slices.SortFunc(sum.Tools, event.ToolStats.Compare)

	sum.Usage = addRows(sum.Usage, older.Usage, keyOfUsage, addUsage)
	slices.SortFunc(sum.Usage, event.ModelUsage.Compare)

	startOf := func(i *event.IntervalStats) event.Time { return i.Start }
	sum.Intervals = addRows(older.Intervals, sum.Intervals, startOf, func(a, b *event.IntervalStats) { addSubtotal(&a.Subtotal, &b.Subtotal) })

	if sum.Groups != nil {
		sum.Groups = limitGroups(addRows(sum.Groups, older.Groups, keyOfGroup, addGroup), by)
		sum.GroupsComplete = new(len(sum.Groups) == 0 || !sum.Groups[len(sum.Groups)-1].Rest)
	}
}

func addCounts[K comparable](sum, more map[K]uint64) map[K]uint64 {
	if sum == nil {
		return more
	}
	for key, n := range more {
		sum[key] += n
	}
	return sum
}

// addRows adds each row of more to the row of sum with the same key, or else appends it.
func addRows[Row any, Key comparable](sum, more []Row, keyOf func(*Row) Key, add func(sum, more *Row)) []Row {
	indexes := make(map[Key]int, len(sum))
	for i := range sum {
		indexes[keyOf(&sum[i])] = i
	}
	for _, row := range more {
		if i, isKnown := indexes[keyOf(&row)]; isKnown {
			add(&sum[i], &row)
		} else {
			sum = append(sum, row)
		}
	}
	return sum
}

// rowKey names a tool or a model.
type rowKey struct {
	provider, name string
	isRest         bool
}

func keyOfTool(t *event.ToolStats) rowKey { return rowKey{name: t.Name, isRest: t.Rest} }

func keyOfUsage(u *event.ModelUsage) rowKey { return rowKey{u.Provider, u.Model, u.Rest} }

func addTool(sum, more *event.ToolStats) {
	sum.Calls += more.Calls
	sum.Failed += more.Failed
	sum.Interrupted += more.Interrupted
	sum.Denied += more.Denied
	sum.P50Ms, sum.P99Ms = nil, nil
}

func addUsage(sum, more *event.ModelUsage) {
	projection.AddUsage(sum, *more)
	sum.Cost, sum.PriceKey = sum.Cost.Plus(more.Cost), cmp.Or(sum.PriceKey, more.PriceKey)
}

func addSubtotal(sum, more *event.Subtotal) {
	hasEndedRuns := func(s *event.Subtotal) bool { return s.CountRuns() > s.Runs[event.StatusRunning] }
	switch {
	case !hasEndedRuns(sum):
		sum.P50Ms, sum.P99Ms = more.P50Ms, more.P99Ms
	case hasEndedRuns(more):
		sum.P50Ms, sum.P99Ms = nil, nil
	}
	sum.Runs = addCounts(sum.Runs, more.Runs)
	sum.Queued += more.Queued
	sum.ToolCalls += more.ToolCalls
	sum.FailedToolCalls += more.FailedToolCalls
	sum.Tokens, sum.TokensIncomplete = sum.Tokens.Plus(more.Tokens), sum.TokensIncomplete || more.TokensIncomplete
	sum.Cost = sum.Cost.Plus(more.Cost)
}

type groupKey struct {
	value, exception string
	hasValue, isRest bool
}

func keyOfGroup(g *event.GroupStats) groupKey {
	key := groupKey{exception: g.Exception, isRest: g.Rest}
	if g.Value != nil {
		key.value, key.hasValue = *g.Value, true
	}
	return key
}

func addGroup(sum, more *event.GroupStats) {
	addSubtotal(&sum.Subtotal, &more.Subtotal)
	sum.Messages, sum.Steps = sum.Messages.Plus(more.Messages), sum.Steps.Plus(more.Steps)
	sum.HiddenRuns += more.HiddenRuns
	if more.LatestAt > sum.LatestAt {
		sum.LatestAt, sum.Example = more.LatestAt, more.Example
	}
}

// limitGroups sorts groups, and sums up those beyond [event.MaxGroups].
func limitGroups(groups []event.GroupStats, by event.Grouping) []event.GroupStats {
	slices.SortFunc(groups, by.Compare)
	if len(groups) <= event.MaxGroups {
		return groups
	}
	rest := &groups[event.MaxGroups]
	for i := event.MaxGroups + 1; i < len(groups); i++ {
		addGroup(rest, &groups[i])
	}
	rest.Value, rest.Exception, rest.Cause, rest.Rest = nil, "", "", true
	return groups[:event.MaxGroups+1]
}
