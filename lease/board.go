package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// offer is a run that claims can get, now or after its present host.
type offer struct {
	node     // its name is the run's thread
	item     *item
	dispatch *event.Dispatch
	since    event.Time
	lease    *tenancy // while its lease is held or has expired

	filed    bool    // it is in a tree
	company  int32   // see [event.Suspicion.AfterDeath]; 0: its host is not known to be dead. It can be [unclear]
	promised *Waiter // it was picked, and the claim is not applied yet
	parked   *excuse
}

// tenancy says who has a run, or has had it last.
type tenancy struct {
	holder event.HolderID
	key    event.IdempotencyKey
}

func (o *offer) agent() event.AgentName { return o.dispatch.OrZero().Agent }

func (o *offer) limitKey() event.LimitKey { return o.dispatch.Limit.In(event.ThreadID(o.name)) }

// claimable reports whether the run is ready, if its limit has a place. A release without a window asks for the end of the
// run.
func (o *offer) claimable() bool {
	it := o.item
	given := it.state == event.LeaseStateReleased && it.windowMs != nil && *it.windowMs == 0
	return it.state != event.LeaseStateHeld && !it.cancel && !o.dispatch.Deferred() && !given
}

// limit counts the runs with one key that have a place or are promised one.
type limit struct {
	placed  int
	cohorts []*cohort
}

// cohort has the runs of one agent that need a place in the same limit. It is in the tree of its agent only while the limit
// has a place. So the runs of a full limit cost a claim nothing, and a place that gets free moves only one node.
type cohort struct {
	node
	agent  event.AgentName
	limit  *limit
	max    int
	runs   *node
	count  int
	listed bool // it is in the tree of its agent
	excuse      // lasts while the limit is full
}

func (l *cohort) full() bool { return l.limit.placed >= l.max }

// board knows which runs are ready, and which hosts have runs. All of it follows from the views of runs.
type board struct {
	ready   map[event.AgentName]*node
	limits  map[event.LimitKey]*limit
	holders holders
	byKey   map[event.IdempotencyKey][]*offer // the runs that each claim has got
	excuses *excuses
	// stirred has the agents for which a claim can get a run that it could not get before.
	stirred map[event.AgentName]struct{}
}

func newBoard(e *excuses) *board {
	return &board{
		ready: make(map[event.AgentName]*node), limits: make(map[event.LimitKey]*limit), holders: make(holders),
		byKey: make(map[event.IdempotencyKey][]*offer), excuses: e, stirred: make(map[event.AgentName]struct{}),
	}
}

// add enters a run as its item describes it.
func (b *board) add(o *offer) {
	if o.hasPlace() {
		b.place(o, +1)
	}
	if o.lease != nil && o.lease.key != (event.IdempotencyKey{}) {
		b.byKey[o.lease.key] = append(b.byKey[o.lease.key], o)
	}
	if o.item.state == event.LeaseStateHeld {
		b.holders.add(o.lease.holder, o, o.watched())
	}
	if o.claimable() {
		b.file(o)
	}
}

// remove undoes add. Call it before the item changes.
func (b *board) remove(o *offer) {
	b.excuses.unpark(o)
	b.unfile(o)
	if o.item.state == event.LeaseStateHeld {
		b.leaveHolder(o.lease.holder, o)
	}
	if o.hasPlace() {
		b.place(o, -1)
	}
	if o.lease == nil {
		return
	}
	if others := slices.DeleteFunc(b.byKey[o.lease.key], func(p *offer) bool { return p == o }); len(others) > 0 {
		b.byKey[o.lease.key] = others
	} else {
		delete(b.byKey, o.lease.key)
	}
}

// leaveHolder takes a run from a holder. Without a suspect, the holder may get others, of any agent.
func (b *board) leaveHolder(holder event.HolderID, o *offer) {
	if b.holders.remove(holder, o) {
		for agent := range b.ready {
			b.stirred[agent] = struct{}{}
		}
	}
}

// needsPlace reports whether the run must get a place in a limit before it gets a host.
func (o *offer) needsPlace() bool {
	return o.dispatch.Limited() && !o.dispatch.PlacedWith(o.item.state)
}

// hasPlace reports whether the run counts in a limit.
func (o *offer) hasPlace() bool {
	return o.dispatch.Limited() && !o.needsPlace() && o.dispatch.PlaceWith(o.item.state) != event.PlaceYielded
}

func (b *board) file(o *offer) {
	o.filed = true
	if !o.needsPlace() {
		b.list(o.agent(), &o.node)
		return
	}
	l := b.cohortOf(o)
	b.unlistCohort(l)
	l.runs = l.runs.with(&o.node)
	l.count++
	b.review(o.limitKey())
}

func (b *board) unfile(o *offer) {
	if !o.filed {
		return
	}
	o.filed = false
	if !o.needsPlace() {
		b.unlist(o.agent(), &o.node)
		return
	}
	l := b.cohortOf(o)
	b.unlistCohort(l)
	l.runs = l.runs.without(&o.node)
	l.count--
	b.review(o.limitKey())
}

func (b *board) list(agent event.AgentName, n *node) {
	b.ready[agent] = b.ready[agent].with(n)
	b.stirred[agent] = struct{}{}
}

func (b *board) unlist(agent event.AgentName, n *node) {
	if b.ready[agent] = b.ready[agent].without(n); b.ready[agent] == nil {
		delete(b.ready, agent)
	}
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
	l.node = node{name: o.limitKey().Tenant, cohort: l}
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
			l.order, l.listed = l.runs.oldest, true
			b.list(l.agent, &l.node)
		}
	}
	if of.cohorts = slices.DeleteFunc(of.cohorts, func(l *cohort) bool { return l.runs == nil }); len(of.cohorts) == 0 && of.placed == 0 {
		delete(b.limits, key)
	}
}

// Backlog describes the runs of one agent that a claim could get now.
type Backlog struct {
	Runs int
	// Since is the time of the last change of the run that has waited longest.
	Since event.Time
}

// With returns the sum of two backlogs.
func (b Backlog) With(other Backlog) Backlog {
	if b.Runs == 0 || other.Runs > 0 && other.Since < b.Since {
		b.Since = other.Since
	}
	b.Runs += other.Runs
	return b
}

func (b *board) backlog(agent event.AgentName) (sum Backlog) {
	b.ready[agent].each(func(n *node) {
		if n.cohort == nil {
			sum = sum.With(Backlog{1, n.offer.since})
		} else if oldest := newSearch(n.cohort.runs, []event.Reach{{}}).next(); oldest != nil {
			sum = sum.With(Backlog{min(n.cohort.count, n.cohort.max-n.cohort.limit.placed), oldest.since})
		}
	})
	return sum
}
