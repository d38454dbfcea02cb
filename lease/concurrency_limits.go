package lease

import "github.com/runlog/runlog/event"

// limit counts the runs with one key that have a place or are promised one.
type limit struct {
	usedSlots int
	reviewed  int                                 // what placed was at the last review
	cohorts   map[int]map[event.AgentName]*cohort // by their max. Each has runs
}

// cohort has the runs of one agent that need a place in the same limit. It is in the tree of its tenant only while the limit
// has a place. So the runs of a full limit cost a claim nothing, and a place that gets free moves only one node.
type cohort struct {
	node
	agent       event.AgentName
	limit       *limit
	max         int
	runs        *node
	listed      bool // it is in the tree of its tenant
	windowPause      // lasts while the limit is full
}

func (c *cohort) full() bool { return c.limit.usedSlots >= c.max }

func (o *offer) limitKey() event.LimitKey { return o.dispatch.Limit.In(o.thread()) }

// needsSlot reports whether the run must get a place in a limit before it gets a host.
func (o *offer) needsSlot() bool {
	return o.dispatch.Limited() && !o.dispatch.PlacedWith(o.item.state)
}

// hasSlot reports whether the run counts in a limit.
func (o *offer) hasSlot() bool {
	return o.dispatch.Limited() && !o.needsSlot() && o.dispatch.PlaceWith(o.item.state) != event.PlaceYielded
}

func (rr *readyRuns) unlistCohort(c *cohort) {
	if c.listed {
		rr.removeFromTenant(c.agent, &c.node)
		c.listed = false
	}
}

func (rr *readyRuns) limitOf(o *offer) *limit {
	if rr.limits[o.limitKey()] == nil {
		rr.limits[o.limitKey()] = &limit{cohorts: make(map[int]map[event.AgentName]*cohort)}
	}
	return rr.limits[o.limitKey()]
}

// cohortOf returns the cohort for a run that needs a place. It can be nil unless the run is filed.
func (rr *readyRuns) cohortOf(o *offer) *cohort {
	if lim := rr.limits[o.limitKey()]; lim != nil {
		return lim.cohorts[o.dispatch.Limit.Max][o.agent()]
	}
	return nil
}

// joinCohort files a run that needs a place.
func (rr *readyRuns) joinCohort(o *offer) {
	c := rr.cohortOf(o)
	if c == nil {
		c = &cohort{agent: o.agent(), limit: rr.limitOf(o), max: o.dispatch.Limit.Max, windowPause: windowPause{until: never}}
		if c.limit.cohorts[c.max] == nil {
			c.limit.cohorts[c.max] = make(map[event.AgentName]*cohort)
		}
		c.limit.cohorts[c.max][c.agent] = c
	}
	rr.unlistCohort(c)
	c.runs = c.runs.with(&o.node)
	rr.reviewCohort(c)
}

// leaveCohort undoes joinCohort.
func (rr *readyRuns) leaveCohort(o *offer) {
	c := rr.cohortOf(o)
	rr.unlistCohort(c)
	if c.runs = c.runs.without(&o.node); c.runs == nil {
		if delete(c.limit.cohorts[c.max], c.agent); len(c.limit.cohorts[c.max]) == 0 {
			delete(c.limit.cohorts, c.max)
		}
	}
	rr.reviewCohort(c)
	rr.review(o.limitKey())
}

// addUsedSlots changes the count of the run's limit.
func (rr *readyRuns) addUsedSlots(o *offer, by int) {
	rr.limitOf(o).usedSlots += by
	rr.review(o.limitKey())
}

// review looks at the cohorts whose max the count of a limit has passed, and forgets a limit that is empty.
func (rr *readyRuns) review(key event.LimitKey) {
	lim := rr.limits[key]
	for passed := min(lim.reviewed, lim.usedSlots) + 1; passed <= max(lim.reviewed, lim.usedSlots); passed++ {
		for _, c := range lim.cohorts[passed] {
			rr.reviewCohort(c)
		}
	}
	if lim.reviewed = lim.usedSlots; len(lim.cohorts) == 0 && lim.usedSlots == 0 {
		delete(rr.limits, key)
	}
}

// reviewCohort lists a cohort if it has runs and a place.
func (rr *readyRuns) reviewCohort(c *cohort) {
	rr.windowPauses.set(&c.windowPause, c.full() && c.runs != nil, 0) // a promised run can still be parked at an empty cohort
	if c.full() {
		rr.unlistCohort(c)
	} else if !c.listed && c.runs != nil {
		c.node, c.listed = node{name: c.runs.leftmost().name, last: c.runs.end, rank: c.runs.first, of: c}, true
		rr.addToTenant(c.agent, &c.node)
	}
}
