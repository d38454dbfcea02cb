package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/slots"
)

// This file applies the settings of agents to the runs that wait for a host.
//
// Say the agent "mail" has a concurrency of 2, and two of its runs are on hosts. They use both of its slots, so a third run must
// wait. The cluster normally ends a run that gets no host within its takeover window, but not only because a setting holds it back.
// So the agent has a [windowPause], which lasts until a slot is free.

// agents has the settings of agents, the slots that each agent uses, and the window pauses that follow from both. It is a part of
// [readyRuns].
type agents struct {
	settings *command.Agents
	slots    slots.Count

	pauseOfAll       windowPause                      // lasts while all agents are paused
	pauseOfUnoffered windowPause                      // for the runs that no claim can get. It follows the settings of the unnamed agent, ""
	agentPauses      map[event.AgentName]*windowPause // for each agent that has had settings of its own
}

// gate decides with the present settings which runs can get a slot.
func (a *agents) gate() *slots.Gate { return a.slots.Gate(a.settings) }

// Agents returns the settings of agents that the Lessor follows, or nil.
func (l *Lessor) Agents() *command.Agents { return l.readyRuns.settings }

// configure applies new settings.
func (rr *readyRuns) configure(settings *command.Agents, level event.Level) {
	rr.settings, rr.slots.Level = settings, level
	rr.windowPauses.pauseWhile(&rr.pauseOfAll, settings.Paused)
	rr.windowPauses.pauseWhile(&rr.pauseOfUnoffered, settings.Of("").Paused)
	for agent := range settings.Named {
		if rr.agentPauses[agent] == nil {
			rr.agentPauses[agent] = &windowPause{until: neverBegun}
		}
	}
	for agent := range rr.agentPauses {
		rr.reviewAgent(agent)
	}
	rr.markAllDirty() // the waiting claims must search again
}

// reviewAgent begins or ends the window pause of an agent, after its settings or its free slots have changed.
func (rr *readyRuns) reviewAgent(agent event.AgentName) {
	if pause := rr.agentPauses[agent]; pause != nil {
		rr.windowPauses.pauseWhile(pause, rr.keepsWaiting(agent) || rr.gate().Free(agent) <= 0)
	}
}

// keepsWaiting reports whether a setting stops the windows of an agent's runs.
func (a *agents) keepsWaiting(agent event.AgentName) bool {
	s := a.settings.Of(agent)
	return s.Paused || s.KeepWaiting
}

// pauseOf returns the pause that the settings give to a run's window: that of its agent or that of all agents, whichever
// lasts longer. until is the end of a pause, and lies in the far future while the pause lasts.
func (a *agents) pauseOf(it *leaseItem) *windowPause {
	if it.offer == nil {
		return &a.pauseOfUnoffered
	}
	if ofAgent := a.agentPauses[it.offer.agent()]; ofAgent != nil && ofAgent.until >= a.pauseOfAll.until {
		return ofAgent
	}
	return &a.pauseOfAll
}

// count records for the slots of a run's agent that the run is now absent, ready, or on a host.
func (rr *readyRuns) count(o *offer, state slots.State) {
	rr.slots.Move(o.run(), o.counted, state)
	o.counted = state
}

// recount is count with its consequences: the run's tenant moves in the order of claims, and the agent may have got or lost a free
// slot. Unlike count, it must not be called during a search, because it changes the trees.
func (rr *readyRuns) recount(o *offer, state slots.State) {
	rr.count(o, state)
	rr.rerank(o.agent(), event.Tenant(o.name))
	if rr.settings.Of(o.agent()).Concurrency > 0 {
		rr.reviewAgent(o.agent())
		// The waiting claims of this agent must search again.
		rr.dirtyAgents[o.agent()] = struct{}{}
	}
}
