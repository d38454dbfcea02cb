package lease

import (
	"container/heap"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// A claim is a host's request for a run. This file finds the run that a claim gets. It uses these words:
//
//   - An [offer] is a run that claims can get. It is "promised" when it was picked for a claim that is not applied yet.
//   - The reach of a claim is the set of runs that its host wants and may write, given by prefixes of ids.
//   - A [rank] is a position in the order in which claims get runs, the lowest first. Runs and tenants have one. A tenant with
//     more runs on hosts has a worse rank, which makes the order fair.
//   - An agent has a tree of its tenants, and each tenant has a tree of its runs. A [walk] goes through a tree by rank.
//   - A slot is one unit of concurrency, of an agent or of a limit that runs share. The gate decides who can get a slot of
//     an agent.

// search finds the runs of one agent that a claim can get, in the order of their [rank]. It merges the runs of all tenants,
// with one cursor for each. A tenant is "open" when it has a cursor. The search opens a tenant only when it can be the next.
//
// During a search, runs can be promised to claims, but the trees must not change. A promise only makes a tenant's rank worse.
// So the rank in the tree is a lower bound: the tenant cannot come earlier.
type search struct {
	readyRuns *readyRuns
	agent     event.AgentName
	reach     []event.Reach
	accepts   func(*offer) bool // a run that it rejects once is not offered again

	tenants  walk    // the tenants within the claim's reach, by rank
	upcoming *node   // the tree node of the first tenant that is not open yet. A node's field "of" is its tenant or offer
	open     cursors // of the open tenants

	// If the agent has no free slot, only borrowers can get a host: runs that may use the slot of a run that waits for them.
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
		c := s.firstOpen()
		// A tenant that is not open yet may have a better run than the best open one. Open it, and compare again.
		if s.upcoming != nil && (c == nil || s.upcoming.rank.before(c.rank)) {
			s.openTenant(s.upcoming.of.(*tenant))
			s.upcoming = s.tenants.next().node
		} else if c == nil {
			return nil
		} else {
			return c.head
		}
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
		// The walk returns the next run, with the part of the reach through which it has found the run.
		p := c.runs.next()
		c.head = nil
		if p.node == nil {
			return
		}
		if o := p.of.(*offer); p.reach.Covers(o.thread(), o.item.id) {
			c.head = o
		}
	}
}

// available reports whether the claim can get the run: no other claim has it, its limit has a slot, and accepts agrees. The run's
// cohort is the group of ready runs that wait for the same limit.
func (s *search) available(o *offer) bool {
	return o.promised == nil && !(o.needsSlot() && s.readyRuns.cohortOf(o).full()) && s.accepts(o)
}

// fairRank returns the rank of the run's tenant, if this run is the tenant's next one. The name of an offer is its thread's id.
func (s *search) fairRank(o *offer) rank {
	return s.readyRuns.tenantRank(s.agent, event.Tenant(o.name), o.rank)
}

// firstBorrower is first for an agent without a free slot.
func (s *search) firstBorrower() *offer {
	if !s.borrowersKnown {
		s.borrowersKnown, s.borrowers = true, s.findBorrowers()
	}
	for gate := s.readyRuns.gate(); len(s.borrowers) > 0; s.borrowers = s.borrowers[1:] {
		if o := s.borrowers[0]; s.available(o) && gate.Admits(o.run()) {
			return o
		}
	}
	return nil
}

// findBorrowers returns the runs that may use the slot of another run. Without them, there can be a deadlock: all slots of the
// agent belong to parents that wait for children, and the children wait for a slot.
//
// So a run that waits for a child (a caller) lends its slot to its first ready descendant. These descendants come first. Then
// come the ready runs that hold a slot in a limit for which other runs may wait.
func (s *search) findBorrowers() []*offer {
	rr, all := s.readyRuns, s.readyRuns.byAgent[s.agent]
	if all == nil || rr.settings.Of(s.agent).Paused {
		return nil
	}
	var children, slotHolders []*offer
	stuck := make(map[string]bool) // the tenants with a caller whose descendants cannot get a host
	gate := rr.gate()
	for _, lender := range gate.Lenders(s.agent) {
		t := all.tenants[event.Tenant(lender)]
		if t == nil {
			continue
		}
		// The thread ids of a caller's descendants begin with its own thread id and "/".
		c := newCursor(t, within(s.reach, string(lender)+"/"))
		// Find the first available child in the threads below the lender. Setting head to nil makes advance skip a run.
		for s.advance(c); c.head != nil && !c.head.run().Child; s.advance(c) {
			c.head = nil
		}
		if c.head != nil {
			children = append(children, c.head)
		} else {
			stuck[t.name] = true
		}
	}
	// A run can hold a slot in a limit while it has no host. If the descendants wait for that limit, they can start only after
	// this run has ended. So it may borrow a slot of the agent, too.
	for o := range all.slotHolders {
		blocks := stuck[event.Tenant(o.name)] || gate.Unblocks(o.run())
		if blocks && slices.ContainsFunc(s.reach, func(r event.Reach) bool { return r.Covers(o.thread(), o.item.id) }) {
			slotHolders = append(slotHolders, o)
		}
	}
	fairly := func(x, y *offer) int { return s.fairRank(x).compare(s.fairRank(y)) }
	slices.SortFunc(children, fairly)
	slices.SortFunc(slotHolders, fairly)
	return append(children, slotHolders...)
}

// within returns the part of a reach whose threads begin with prefix.
func within(reach []event.Reach, prefix string) (part []event.Reach) {
	for _, r := range reach {
		if !r.OneThread && strings.HasPrefix(prefix, r.Threads) {
			r.Threads = prefix
		}
		if strings.HasPrefix(r.Threads, prefix) {
			part = append(part, r)
		}
	}
	return part
}

// cursor is the position of a search in the runs of one tenant.
type cursor struct {
	runs walk
	head *offer
	rank rank // among the tenants, when head was last ranked. At first, it comes before all others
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
