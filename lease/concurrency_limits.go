package lease

import "github.com/runlog/runlog/event"

// limit counts the runs with one key that have a place or are promised one.
type limit struct {
	placed   int
	reviewed int                                 // what placed was at the last review
	cohorts  map[int]map[event.AgentName]*cohort // by their max. Each has runs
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
		b.limits[o.limitKey()] = &limit{cohorts: make(map[int]map[event.AgentName]*cohort)}
	}
	return b.limits[o.limitKey()]
}

// cohortOf returns the cohort for a run that needs a place. It can be nil unless the run is filed.
func (b *board) cohortOf(o *offer) *cohort {
	if of := b.limits[o.limitKey()]; of != nil {
		return of.cohorts[o.dispatch.Limit.Max][o.agent()]
	}
	return nil
}

// joinCohort files a run that needs a place.
func (b *board) joinCohort(o *offer) {
	l := b.cohortOf(o)
	if l == nil {
		l = &cohort{agent: o.agent(), limit: b.limitOf(o), max: o.dispatch.Limit.Max, excuse: excuse{until: never}}
		if l.limit.cohorts[l.max] == nil {
			l.limit.cohorts[l.max] = make(map[event.AgentName]*cohort)
		}
		l.limit.cohorts[l.max][l.agent] = l
	}
	b.unlistCohort(l)
	l.runs = l.runs.with(&o.node)
	b.reviewCohort(l)
}

// leaveCohort undoes joinCohort.
func (b *board) leaveCohort(o *offer) {
	l := b.cohortOf(o)
	b.unlistCohort(l)
	if l.runs = l.runs.without(&o.node); l.runs == nil {
		if delete(l.limit.cohorts[l.max], l.agent); len(l.limit.cohorts[l.max]) == 0 {
			delete(l.limit.cohorts, l.max)
		}
	}
	b.reviewCohort(l)
	b.review(o.limitKey())
}

// place changes the count of the run's limit.
func (b *board) place(o *offer, by int) {
	b.limitOf(o).placed += by
	b.review(o.limitKey())
}

// review looks at the cohorts whose max the count of a limit has passed, and forgets a limit that is empty.
func (b *board) review(key event.LimitKey) {
	of := b.limits[key]
	for passed := min(of.reviewed, of.placed) + 1; passed <= max(of.reviewed, of.placed); passed++ {
		for _, l := range of.cohorts[passed] {
			b.reviewCohort(l)
		}
	}
	if of.reviewed = of.placed; len(of.cohorts) == 0 && of.placed == 0 {
		delete(b.limits, key)
	}
}

// reviewCohort lists a cohort if it has runs and a place.
func (b *board) reviewCohort(l *cohort) {
	b.excuses.set(&l.excuse, l.full() && l.runs != nil, 0) // a promised run can still be parked at an empty cohort
	if l.full() {
		b.unlistCohort(l)
	} else if !l.listed && l.runs != nil {
		l.node, l.listed = node{name: l.runs.leftmost().name, last: l.runs.end, rank: l.runs.first, of: l}, true
		b.list(l.agent, &l.node)
	}
}
