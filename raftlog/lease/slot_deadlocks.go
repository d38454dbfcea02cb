package lease

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// An agent's concurrency can cause a deadlock. Say the agent has one slot. Run P uses it, calls a child C of the same agent, and waits
// for it. C needs a slot, and would never get one. So P lends its slot, and C is a "borrower": it gets a host although no slot is free.
//
// C can also wait for a concurrency limit, in which a ready run H holds a slot. Then H must run first, and is a borrower, too.
// An agent's slotHolders are its ready runs that hold a slot in their limit.
//
// The cluster sees a wait only if a run has called a child. It cannot help a run that waits for another run in a different way.

// breakDeadlock lets the waiting claims search again (dirtyAgents) for the agents that may exceed their concurrency to end a
// deadlock. A change of one agent can bring another one into a deadlock, so all agents are checked.
func (rr *readyRuns) breakDeadlock() {
	gate := rr.gate()
	// A run such as H holds a slot in a limit, and all runs that use its agent's slots wait, perhaps for that limit.
	for agent, all := range rr.byAgent {
		if gate.Free(agent) > 0 {
			continue
		}
		for o := range all.slotHolders {
			if gate.Unblocks(o.run()) {
				rr.dirtyAgents[agent] = struct{}{}
			}
		}
	}
	// The slots of A are used by runs that wait for children of B, and the other way round. That takes two agents with settings.
	agentsWithSettings := len(rr.agentPauses)
	if agentsWithSettings < 2 {
		return
	}
	for _, agent := range gate.Deadlock() {
		rr.dirtyAgents[agent] = struct{}{}
	}
}

// firstBorrower is [search.first] for an agent without a free slot.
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

// findBorrowers returns the borrowers within the claim's reach: first the children, such as C, and then the runs such as H.
func (s *search) findBorrowers() []*offer {
	rr, all := s.readyRuns, s.readyRuns.byAgent[s.agent]
	if all == nil || rr.settings.Of(s.agent).Paused {
		return nil
	}
	var children, slotHolders []*offer
	stuck := make(map[string]bool) // the tenants with a lender whose descendants cannot get a host
	gate := rr.gate()
	for _, lender := range gate.Lenders(s.agent) {
		t := all.tenants[event.Tenant(lender)]
		if t == nil {
			continue
		}
		if child := s.firstDescendant(t, string(lender)); child != nil {
			children = append(children, child)
		} else {
			stuck[t.name] = true
		}
	}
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

// firstDescendant returns the first run that the claim can get among the descendants of a lender, or nil. The ids of their threads
// begin with the lender's thread and "/".
func (s *search) firstDescendant(t *tenant, lenderThread string) *offer {
	c := newCursor(t, within(s.reach, lenderThread+"/"))
	for {
		s.advance(c)
		if c.head == nil || c.head.run().Child {
			return c.head
		}
		c.head = nil // skip a run that only has such an id
	}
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
