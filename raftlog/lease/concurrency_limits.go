package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file keeps ready runs away from claims while their concurrency limit is full.
//
// Say 1,000 runs share a limit with a maximum of 2, and two of them have its slots. A claim must not look at the other 998 one by
// one. So they form a cohort, which is a single node in the tree that claims search, and is "listed" there only while a slot is
// free. When one of the two runs ends, only that node is added.

// limit is a concurrency limit that the runs with one key share. Each run names the maximum that applies to it.
type limit struct {
	usedSlots int                                 // the runs that have a slot, or were picked for a claim and will get one
	reviewed  int                                 // usedSlots at the last review
	cohorts   map[int]map[event.AgentName]*cohort // by their max. Each has runs
}

// cohort has the ready runs of one agent that need a slot in the same limit, with the same maximum.
type cohort struct {
	node        // the one entry that stands for all its runs in the tree of its tenant
	agent       event.AgentName
	limit       *limit
	max         int
	runs        *node // the root of the cohort's own tree, which has its runs; nil: it has none
	listed      bool  // it is in the tree of its tenant
	windowPause       // while the limit is full, its runs do not end for lack of a host
}

func (c *cohort) full() bool { return c.limit.usedSlots >= c.max }

func (o *offer) limitKey() event.LimitKey { return o.dispatch.Limit.In(o.thread()) }

// needsSlot reports whether the run must get a slot in a limit before it gets a host. It need not if its lease is held, or has
// expired while the run had a slot.
func (o *offer) needsSlot() bool {
	return o.dispatch.Limited() && !o.dispatch.HasSlotWith(o.item.state)
}

// hasSlot reports whether the run counts in a limit. A run with a lease does not count while it has yielded its slot, for example
// because it only waits for its children.
func (o *offer) hasSlot() bool {
	return o.dispatch.Limited() && !o.needsSlot() && o.dispatch.SlotWith(o.item.state) != command.SlotYielded
}

// joinCohort adds a ready run that needs a slot to its cohort.
func (rr *readyRuns) joinCohort(o *offer) {
	c := rr.cohortOf(o)
	if c == nil {
		c = &cohort{agent: o.agent(), limit: rr.limitOf(o), max: o.dispatch.Limit.Max, until: neverBegun}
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

// review updates the cohorts that have become full or have got a free slot. If usedSlots has gone from 3 to 1, these are the cohorts
// with a max of 2 or 3. It also deletes a limit that is empty.
func (rr *readyRuns) review(key event.LimitKey) {
	lim := rr.limits[key]
	low, high := min(lim.reviewed, lim.usedSlots), max(lim.reviewed, lim.usedSlots)
	for cohortMax := low + 1; cohortMax <= high; cohortMax++ {
		for _, c := range lim.cohorts[cohortMax] {
			rr.reviewCohort(c)
		}
	}
	lim.reviewed = lim.usedSlots
	if len(lim.cohorts) == 0 && lim.usedSlots == 0 {
		delete(rr.limits, key)
	}
}

// reviewCohort lists a cohort if it has runs and a free slot. If the limit is full, it unlists the cohort, and pauses the takeover
// windows of its runs.
func (rr *readyRuns) reviewCohort(c *cohort) {
	hasRuns := c.runs != nil
	// An empty cohort must end its pause: a run that was picked for a claim has left the cohort, but can still wait for that end.
	rr.windowPauses.pauseWhile(&c.windowPause, c.full() && hasRuns)
	if c.full() {
		rr.unlistCohort(c)
	} else if hasRuns {
		rr.listCohort(c)
	}
}

// listCohort adds a cohort to the tree of its tenant, unless it is there.
func (rr *readyRuns) listCohort(c *cohort) {
	if c.listed {
		return
	}
	// The node covers the threads of all its runs, and comes in the order of claims where its first run does.
	firstThread, lastThread := c.runs.leftmost().name, c.runs.end
	c.node, c.listed = node{name: firstThread, last: lastThread, rank: c.runs.first, of: c}, true
	rr.addToTenant(c.agent, &c.node)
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
