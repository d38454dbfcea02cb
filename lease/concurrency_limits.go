package lease

import "github.com/runlog/runlog/event"

// This file keeps ready runs away from claims while their concurrency limit is full. It uses these words:
//
//   - An [offer] is a run that claims can get, now or after its present host.
//   - Claims search trees of [node] values. Each agent has one for each tenant, with the tenant's runs that can get a host now.
//   - A run is promised if the leader has picked it for a claim, and the command that acquires it is not applied yet.
//   - A run's takeover window is how long it waits for a host before it ends. It is paused while the run's limit is full. A run
//     whose window runs out during such a [windowPause] is "parked" there, instead of ending.
//   - "Place", in names of package event, is an older word for a slot.

// limit is a concurrency limit that the runs with one key share. Each run names the maximum that applies to it.
type limit struct {
	usedSlots int                                 // the runs that have a slot, or are promised one
	reviewed  int                                 // usedSlots at the last review
	cohorts   map[int]map[event.AgentName]*cohort // by their max. Each has runs
}

// cohort has the ready runs of one agent that need a slot in the same limit, with the same maximum. It is in the tree of its
// tenant only while the limit has a free slot. So the runs of a full limit cost a claim nothing, and a slot that becomes free
// moves only one node.
type cohort struct {
	node        // the one entry that stands for all its runs in the tree of its tenant
	agent       event.AgentName
	limit       *limit
	max         int
	runs        *node // the root of the cohort's own tree, which has its runs; nil: it has none
	listed      bool  // it is in the tree of its tenant
	windowPause       // pauses the takeover windows of its runs while the limit is full
}

func (c *cohort) full() bool { return c.limit.usedSlots >= c.max }

func (o *offer) limitKey() event.LimitKey { return o.dispatch.Limit.In(o.thread()) }

// needsSlot reports whether the run must get a slot in a limit before it gets a host. It need not if its lease (o.item.state) is
// held, or has expired while the run had a slot.
func (o *offer) needsSlot() bool {
	return o.dispatch.Limited() && !o.dispatch.PlacedWith(o.item.state)
}

// hasSlot reports whether the run counts in a limit. A run with a lease does not count while it has yielded its slot, for example
// because it only waits for its children.
func (o *offer) hasSlot() bool {
	return o.dispatch.Limited() && !o.needsSlot() && o.dispatch.PlaceWith(o.item.state) != event.PlaceYielded
}

// unlistCohort removes a cohort from the tree of its tenant, if it is there.
func (rr *readyRuns) unlistCohort(c *cohort) {
	if c.listed {
		rr.removeFromTenant(c.agent, &c.node)
		c.listed = false
	}
}

// limitOf returns the run's limit, and creates it if necessary.
func (rr *readyRuns) limitOf(o *offer) *limit {
	if rr.limits[o.limitKey()] == nil {
		rr.limits[o.limitKey()] = &limit{cohorts: make(map[int]map[event.AgentName]*cohort)}
	}
	return rr.limits[o.limitKey()]
}

// cohortOf returns the cohort for a run that needs a slot. It can be nil unless the run is enqueued.
func (rr *readyRuns) cohortOf(o *offer) *cohort {
	if lim := rr.limits[o.limitKey()]; lim != nil {
		return lim.cohorts[o.dispatch.Limit.Max][o.agent()]
	}
	return nil
}

// joinCohort adds a ready run that needs a slot to its cohort.
func (rr *readyRuns) joinCohort(o *offer) {
	c := rr.cohortOf(o)
	if c == nil {
		// until: never means that the cohort has had no pause yet.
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
	c.runs = c.runs.without(&o.node)
	if c.runs == nil {
		delete(c.limit.cohorts[c.max], c.agent)
		if len(c.limit.cohorts[c.max]) == 0 {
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

// review is called after the used slots of a limit have changed. It updates the cohorts that have become full or have got a
// free slot: those whose max lies between the old count and the new one. It also deletes a limit that is empty.
func (rr *readyRuns) review(key event.LimitKey) {
	lim := rr.limits[key]
	for passed := min(lim.reviewed, lim.usedSlots) + 1; passed <= max(lim.reviewed, lim.usedSlots); passed++ {
		for _, c := range lim.cohorts[passed] {
			rr.reviewCohort(c)
		}
	}
	lim.reviewed = lim.usedSlots
	if len(lim.cohorts) == 0 && lim.usedSlots == 0 {
		delete(rr.limits, key)
	}
}

// reviewCohort puts a cohort into the tree of its tenant if it has runs and a free slot. If the limit is full, it removes the
// cohort from there, and pauses the windows of its runs.
func (rr *readyRuns) reviewCohort(c *cohort) {
	// The pause lasts while the limit is full and the cohort has runs. Otherwise it ends now (0 is the time that remains). An
	// empty cohort must end it, too, because a promised run has left the cohort, but can still be parked at its pause.
	rr.windowPauses.set(&c.windowPause, c.full() && c.runs != nil, 0)
	if c.full() {
		rr.unlistCohort(c)
	} else if !c.listed && c.runs != nil {
		// The entry covers the threads of all its runs, from the first (name) to the last. Its rank, which is its position in
		// the order of claims, is that of its first-ranked run.
		c.node, c.listed = node{name: c.runs.leftmost().name, last: c.runs.end, rank: c.runs.first, of: c}, true
		rr.addToTenant(c.agent, &c.node)
	}
}
