package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// limit counts the runs with one key that have a place or are promised one.
type limit struct {
	placed  int
	cohorts []*cohort
}

// cohort has the runs of one agent that need a place in the same limit. It is in the tree of its tenant only while the limit
// has a place. So the runs of a full limit cost a claim nothing, and a place that gets free moves only one node.
type cohort struct {
	node
	agent  event.AgentName
	limit  *limit
	max    int
	runs   *node
	listed bool // it is in the tree of its tenant
	excuse      // lasts while the limit is full
}

func (l *cohort) full() bool { return l.limit.placed >= l.max }

func (o *offer) limitKey() event.LimitKey { return o.dispatch.Limit.In(o.thread()) }

// needsPlace reports whether the run must get a place in a limit before it gets a host.
func (o *offer) needsPlace() bool {
	return o.dispatch.Limited() && !o.dispatch.PlacedWith(o.item.state)
}

// hasPlace reports whether the run counts in a limit.
func (o *offer) hasPlace() bool {
	return o.dispatch.Limited() && !o.needsPlace() && o.dispatch.PlaceWith(o.item.state) != event.PlaceYielded
}

func (b *board) unlistCohort(l *cohort) {
	if l.listed {
		b.unlist(l.agent, &l.node)
		l.listed = false
	}
}

func (b *board) limitOf(o *offer) *limit {
	if b.limits[o.limitKey()] == nil {
		b.limits[o.limitKey()] = new(limit)
	}
	return b.limits[o.limitKey()]
}

func (b *board) cohortOf(o *offer) *cohort {
	of := b.limitOf(o)
	for _, l := range of.cohorts {
		if l.agent == o.agent() && l.max == o.dispatch.Limit.Max {
			return l
		}
	}
	l := &cohort{agent: o.agent(), limit: of, max: o.dispatch.Limit.Max, excuse: excuse{until: never}}
	of.cohorts = append(of.cohorts, l)
	return l
}

// place changes the count of the run's limit.
func (b *board) place(o *offer, by int) {
	b.limitOf(o).placed += by
	b.review(o.limitKey())
}

// review lists the cohorts of a limit that have runs and a place, and forgets what is empty.
func (b *board) review(key event.LimitKey) {
	of := b.limits[key]
	for _, l := range of.cohorts {
		b.excuses.set(&l.excuse, l.full() && l.runs != nil, 0) // a promised run can still be parked at an empty cohort
		if l.full() {
			b.unlistCohort(l)
		} else if !l.listed && l.runs != nil {
			l.node, l.listed = node{name: l.runs.leftmost().name, last: l.runs.end, rank: l.runs.first, of: l}, true
			b.list(l.agent, &l.node)
		}
	}
	if of.cohorts = slices.DeleteFunc(of.cohorts, func(l *cohort) bool { return l.runs == nil }); len(of.cohorts) == 0 && of.placed == 0 {
		delete(b.limits, key)
	}
}
