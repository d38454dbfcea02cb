package lease

import (
	"container/heap"

	"github.com/runlog/runlog/event"
)

// A claim is a host's request for runs, and its reach says from which threads. This file finds the runs that a claim gets, in an
// order that is fair to tenants. An [offer] is a run that claims can get.
//
// Say the tenant "a:" has the ready runs a1 and a2, "b:" has b1, and neither has a run on a host. The search returns a1, which is
// then promised to the claim. Now "a:" has more runs on hosts, and so a worse [rank]. So b1 comes next, and then a2.

// search merges the ready runs of one agent's tenants, the lowest rank first. The agent has a tree of tenants, and each tenant has
// a tree of runs. There can be many tenants, so the search opens a [cursor] for one only when its run can be the next.
//
// The trees must not change during a search, so their ranks get outdated. But a promise only makes a tenant's rank worse: it cannot
// come earlier than its tree says.
type search struct {
	readyRuns *readyRuns
	agent     event.AgentName
	reach     []event.Reach
	accepts   func(*offer) bool // a run that it rejects once is not offered again

	open     cursors // of the tenants that were opened
	upcoming *node   // the first tenant that is not open yet, or nil
	tenants  walk    // yields the tenants after it

	// For an agent without a free slot (slot_deadlocks.go).
	borrowersKnown bool // findBorrowers has run, so borrowers is valid, even if it is empty
	borrowers      []*offer
}

// search begins a search for the runs of an agent that are within reach, and that pass accepts.
func (rr *readyRuns) search(agent event.AgentName, reach []event.Reach, accepts func(*offer) bool) *search {
	s := &search{readyRuns: rr, agent: agent, reach: reach, accepts: accepts}
	all := rr.byAgent[agent]
	if all == nil || rr.settings.Of(agent).Paused {
		return s
	}
	// The kind of each reach decides how its tenants are found:
	//   - "acme:chat" names a tenant, whose cursor is opened at once.
	//   - "" covers all tenants. These are walked lazily, in the order of their rank.
	//   - "ac" needs both: it covers tenants such as "acme:", and threads without a tenant, such as "action".
	for i, r := range reach {
		name := event.Tenant(r.Threads)
		if name == "" && !r.OneThread {
			s.tenants.add(walkPart{reach: &reach[i]}, all.tree)
		}
		if r.Threads != "" { // if name is empty, this opens the runs without a tenant
			s.openTenant(all.tenants[name])
		}
	}
	s.upcoming = s.tenants.next().node
	return s
}

// first advances the search to the run that the claim gets next, and returns it, or nil. It returns the same run until that is
// promised.
func (s *search) first() *offer {
	if s.readyRuns.gate().Free(s.agent) <= 0 {
		return s.firstBorrower()
	}
	for {
		best := s.firstOpen()
		if s.upcoming != nil && (best == nil || s.upcoming.rank.before(best.rank)) {
			// This tenant may have a better run. Open it, and compare again.
			s.openTenant(s.upcoming.of.(*tenant))
			s.upcoming = s.tenants.next().node
			continue
		}
		if best == nil {
			return nil
		}
		return best.head
	}
}

func (s *search) openTenant(t *tenant) {
	if t != nil {
		heap.Push(&s.open, newCursor(t, s.reach))
	}
}

// firstOpen advances and reorders the open cursors, and returns the first one that has a run for the claim, or nil.
func (s *search) firstOpen() *cursor {
	for len(s.open) > 0 {
		c := s.open[0]
		s.advance(c)
		if c.head == nil {
			heap.Pop(&s.open)
			continue
		}
		// The cursor's rank can be outdated, because it has moved or runs were promised. If so, reorder the heap and try
		// again.
		was := c.rank
		c.rank = s.fairRank(c.head)
		if c.rank == was {
			return c
		}
		heap.Fix(&s.open, 0)
	}
	return nil
}

// advance moves a cursor to a run that the claim can get. Its head is nil if there is none.
func (s *search) advance(c *cursor) {
	for c.head == nil || !s.available(c.head) {
		found := c.runs.next()
		c.head = nil
		if found.node == nil {
			return
		}
		if o := found.of.(*offer); found.reach.Covers(o.thread(), o.item.id) {
			c.head = o
		}
	}
}

// available reports whether the claim can get the run.
func (s *search) available(o *offer) bool {
	if o.promised != nil {
		return false
	}
	limitIsFull := o.needsSlot() && s.readyRuns.cohortOf(o).full()
	return !limitIsFull && s.accepts(o)
}

// fairRank returns the rank that the run's tenant has now, if this run is the tenant's next one.
func (s *search) fairRank(o *offer) rank {
	return s.readyRuns.tenantRank(s.agent, event.Tenant(o.thread()), o.rank)
}

// cursor is the position of a search in the runs of one tenant.
type cursor struct {
	runs walk
	head *offer // the tenant's next run for the claim; nil before the first and after the last
	rank rank   // among the tenants, when head was last ranked. At first, it comes before all others
}

func newCursor(t *tenant, reach []event.Reach) *cursor {
	c := new(cursor)
	for i := range reach {
		c.runs.add(walkPart{reach: &reach[i]}, t.runs)
	}
	return c
}

// cursors is a heap, with the lowest rank first.
type cursors []*cursor

func (cs cursors) Len() int           { return len(cs) }
func (cs cursors) Less(i, j int) bool { return cs[i].rank.before(cs[j].rank) }
func (cs cursors) Swap(i, j int)      { cs[i], cs[j] = cs[j], cs[i] }

// Push implements heap.Interface.
func (cs *cursors) Push(x any) { *cs = append(*cs, x.(*cursor)) }

// Pop implements heap.Interface.
func (cs *cursors) Pop() any {
	last := (*cs)[len(*cs)-1]
	*cs = (*cs)[:len(*cs)-1]
	return last
}
