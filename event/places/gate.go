package places

import (
	"maps"
	"math"
	"slices"

	"github.com/runlog/runlog/event"
)

// An agent's concurrency is the number of its slots ("places"), and a run needs a slot to have a host. A caller keeps its slot
// while it waits for a child. If callers had all slots, their children would never run. This file has the exceptions that prevent
// that. A [Count] has these facts about each agent:
//   - leaves: the threads that have a run on a host, and no descendant on one. Such a run may be waiting for a child.
//   - lenders: the leaves with a ready descendant of the same agent. That descendant can borrow the leaf's slot.
//   - families[thread].readyBelow: how many ready runs of the agent descend from that thread.
//
// A "limit" is another bound, with slots of its own: the [event.Limit] of a run. A run whose lease has expired keeps its slot in
// the limit for its next host (KeepsLimit).

// Gate decides with the settings of agents which runs get a slot. It caches its findings, so it is valid only until its [Count]
// changes, and only one goroutine can use it.
type Gate struct {
	count    *Count
	settings *event.Agents
	deadlock []event.AgentName        // the cached result of [Gate.Deadlock]
	searched bool                     // deadlock is valid, even if it is empty
	allWait  map[event.AgentName]bool // cached by [Gate.Unblocks]: whether all of an agent's runs on hosts can be waiting
}

// Gate returns the decisions under those settings, which can be nil.
func (c *Count) Gate(settings *event.Agents) *Gate { return &Gate{count: c, settings: settings} }

// Free returns how many slots of an agent any run can get. It is negative if the agent has too many runs on hosts.
func (g *Gate) Free(name event.AgentName) int {
	if most := g.settings.Of(name).Concurrency; most > 0 {
		return most - g.count.of(name).used
	}
	return math.MaxInt
}

// Admits reports whether a ready run may get a host.
func (g *Gate) Admits(r Run) bool {
	free, a := g.Free(r.Agent), g.count.of(r.Agent)
	// The run gets a host if its agent has a free slot. There is one exception for a full agent: the run keeps a slot in a limit,
	// and a caller lends its slot to a child. The child can need that limit, and could then not start before this run has ended.
	// So this run may take the lent slot.
	if free > 0 || free == 0 && r.KeepsLimit && len(a.lenders) > 0 {
		return true
	}
	// The run may borrow the slot of a run from which it descends: one of its own agent, or, in a deadlock, one of another agent.
	for caller := range r.Callers() {
		if _, lends := a.lenders[caller]; lends {
			return true
		}
		for _, other := range g.deadlockOf(r.Agent) {
			if _, waits := g.count.of(other).leaves[caller]; waits {
				return true
			}
		}
	}
	return g.Unblocks(r)
}

// Unblocks reports whether a ready run may exceed the concurrency of its agent, to break a deadlock with a limit. This is so if
// the run keeps a slot in a limit that another run needs, while all runs of its agent on hosts wait. They can all be waiting
// for that limit. Clusters below [event.LevelLifetimes] lack this exception.
func (g *Gate) Unblocks(r Run) bool {
	if g.count.Level < event.LevelLifetimes || !r.KeepsLimit || !g.count.waits.blocked(r.Limit.In(r.Thread)) {
		return false
	}
	if g.allWait == nil {
		g.allWait = make(map[event.AgentName]bool)
	}
	if _, known := g.allWait[r.Agent]; !known {
		g.allWait[r.Agent] = g.count.waits.allCanBeWaiting(g.count.of(r.Agent).leaves)
	}
	return g.allWait[r.Agent]
}

// Lenders returns the threads whose descendants can get a host although the agent has no free slot, in any order.
func (g *Gate) Lenders(name event.AgentName) []event.ThreadID {
	a := g.count.of(name)
	lenders := slices.Collect(maps.Keys(a.lenders))
	for _, other := range g.deadlockOf(name) {
		for thread := range g.count.of(other).leaves {
			if a.families[thread].readyBelow > 0 {
				lenders = append(lenders, thread)
			}
		}
	}
	return lenders
}

// Deadlock returns the agents that block each other. For example, all runs of agent A wait for children of agent B, and all runs
// of B wait for children of A. A caller lends its slot only within its own agent, so none of these children would get a host.
// [Gate.Admits] therefore lets such a child exceed the concurrency of its agent.
func (g *Gate) Deadlock() []event.AgentName {
	if g.searched {
		return g.deadlock
	}
	// Begin with the agents that have no slot to give or to lend.
	var blocked []event.AgentName
	for name, a := range g.count.agents {
		if g.Free(name) <= 0 && len(a.lenders) == 0 {
			blocked = append(blocked, name)
		}
	}
	// Remove each agent with a run that does not wait for one of these agents, because that run can end and free its slot. Repeat
	// until none is removed. The remaining agents wait only for each other.
	for {
		i := slices.IndexFunc(blocked, func(name event.AgentName) bool { return !g.count.onlyWaits(name, blocked) })
		if i < 0 {
			g.deadlock, g.searched = blocked, true
			return blocked
		}
		blocked = slices.Delete(blocked, i, i+1)
	}
}

// deadlockOf is [Gate.Deadlock] if the agent is a part of it, and otherwise nil.
func (g *Gate) deadlockOf(name event.AgentName) []event.AgentName {
	if blocked := g.Deadlock(); slices.Contains(blocked, name) {
		return blocked
	}
	return nil
}

// onlyWaits reports whether each slot of an agent is used by a run with a ready descendant of one of the others.
func (c *Count) onlyWaits(name event.AgentName, others []event.AgentName) bool {
	for thread := range c.of(name).leaves {
		if !slices.ContainsFunc(others, func(other event.AgentName) bool { return c.of(other).families[thread].readyBelow > 0 }) {
			return false
		}
	}
	return true
}
