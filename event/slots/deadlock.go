package slots

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// There are two deadlocks in which a ready run may exceed the concurrency of its agent: one between agents ([Gate.Deadlock]), and
// one between an agent and an [event.Limit] ([Gate.Unblocks]).

// Deadlock returns the agents that block each other. For example, all runs of agent A wait for children of agent B, and all runs
// of B wait for children of A. A caller lends its slot only within its own agent, so none of these children would get a host.
// [Gate.Admits] therefore lets such a child exceed the concurrency of its agent.
func (g *Gate) Deadlock() []event.AgentName {
	if g.knowsDeadlock {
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
			g.deadlock, g.knowsDeadlock = blocked, true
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
	for thread := range c.slotUsers(name) {
		if !slices.ContainsFunc(others, func(other event.AgentName) bool { return c.hasReadyDescendant(thread, other) }) {
			return false
		}
	}
	return true
}

// Unblocks reports whether the ready run r must get a host to break a deadlock with a limit. For example, a caller has the only
// slot of r's agent, and waits for a child. The child needs a slot in a limit. But r, whose host has died, keeps that slot until
// it gets a new host. Clusters below [command.LevelLifetimes] lack this exception.
func (g *Gate) Unblocks(r Run) bool {
	if g.count.Level < command.LevelLifetimes {
		return false
	}
	blocksOthers := r.KeepsLimit && g.count.waits.blocked(r.Limit.In(r.Thread))
	return blocksOthers && g.allCanBeWaiting(r.Agent)
}

// allCanBeWaiting reports whether each run that uses a slot of the agent has a reason to wait, so that no slot may become free.
func (g *Gate) allCanBeWaiting(name event.AgentName) bool {
	if g.allWait == nil {
		g.allWait = make(map[event.AgentName]bool)
	}
	if _, known := g.allWait[name]; !known {
		g.allWait[name] = g.count.waits.allCanBeWaiting(g.count.slotUsers(name))
	}
	return g.allWait[name]
}
