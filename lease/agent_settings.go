package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// This file applies the settings of agents, such as a pause or a concurrency, to the runs that wait for a host.
//
//   - A slot is one unit of an agent's concurrency. A run needs one to get a host.
//   - The takeover window is how long a run can wait for a host before the cluster ends it. A [windowPause] stops that time,
//     so that a run is not ended only because a setting holds it back.
//   - An [offer] is a run that a claim, a host's request for work, can get.
//   - [readyRuns] (rr) knows the runs that wait for a host. It embeds [agents], and so has the fields below.
//   - An agent is dirty if a claim may now get one of its runs that it could not get before.

// agents has the settings of agents, the slots that each agent uses, and the window pauses that follow from both.
type agents struct {
	settings *event.Agents
	slots    places.Count

	pauseOfAll       windowPause
	pauseOfUnoffered windowPause                      // for runs without an offer. They count as runs of the unnamed agent, ""
	agentPauses      map[event.AgentName]*windowPause // the agent is paused, keeps runs waiting, or has no free slot
}

// gate decides with the present settings which runs can get a slot.
func (a *agents) gate() *places.Gate { return a.slots.Gate(a.settings) }

// Agents returns the settings of agents that the Lessor follows, or nil.
func (l *Lessor) Agents() *event.Agents { return l.readyRuns.settings }

// configure applies new settings.
func (rr *readyRuns) configure(settings *event.Agents, level event.Level) {
	rr.settings, rr.slots.Level = settings, level
	// set begins a pause if its second argument is true. Otherwise it ends the pause, here without a delay (0).
	rr.windowPauses.set(&rr.pauseOfAll, settings.Paused, 0)
	rr.windowPauses.set(&rr.pauseOfUnoffered, settings.Of("").Paused, 0)
	for agent := range settings.Named {
		if rr.agentPauses[agent] == nil {
			rr.agentPauses[agent] = &windowPause{until: never} // never means that the pause has never begun, not that it never ends
		}
	}
	for agent := range rr.agentPauses {
		rr.reviewAgent(agent)
	}
	rr.markAllDirty()
}

// reviewAgent begins or ends the window pause of an agent, after its settings or its free slots have changed.
func (rr *readyRuns) reviewAgent(agent event.AgentName) {
	if pause := rr.agentPauses[agent]; pause != nil {
		rr.windowPauses.set(pause, rr.keepsWaiting(agent) || rr.gate().Free(agent) <= 0, 0)
	}
}

// keepsWaiting reports whether a setting stops the windows of an agent's runs.
func (a *agents) keepsWaiting(agent event.AgentName) bool {
	s := a.settings.Of(agent)
	return s.Paused || s.KeepWaiting
}

// pauseOf returns the pause that the settings give to a run's window: that of its agent or that of all agents, whichever
// lasts longer.
func (a *agents) pauseOf(it *leaseItem) *windowPause {
	if it.offer == nil {
		return &a.pauseOfUnoffered
	}
	if ofAgent := a.agentPauses[it.offer.agent()]; ofAgent != nil && ofAgent.until >= a.pauseOfAll.until {
		return ofAgent
	}
	return &a.pauseOfAll
}

// count changes the state in which a run is counted for the slots of its agent: absent, ready, or on a host. It does not change
// the order in which tenants get hosts: see [readyRuns.recount].
func (rr *readyRuns) count(o *offer, state places.State) {
	rr.slots.Move(o.run(), o.counted, state)
	o.counted = state
}

// recount is count, but also ranks the run's tenant again, and updates the agent's window pause.
func (rr *readyRuns) recount(o *offer, state places.State) {
	rr.count(o, state)
	rr.rerank(o.agent(), event.Tenant(o.name))
	if rr.settings.Of(o.agent()).Concurrency > 0 {
		rr.reviewAgent(o.agent())
		rr.dirtyAgents[o.agent()] = struct{}{}
	}
}

// breakDeadlock marks the agents as dirty that have no free slot, but may exceed their concurrency to end a deadlock. A change
// of one agent can bring another one into a deadlock, so all agents are checked. There are two kinds:
//
//   - A ready run holds a slot of a concurrency limit (a cap for runs with the same key), and needs a slot of its agent. All
//     runs that use the agent's slots wait, perhaps for that limit.
//   - Agents call each other. The slots of A are used by runs that wait for children of B, and the other way round.
//
// The cluster sees a wait only if a run has called a child. It cannot help a run that waits for another run in a different way.
func (rr *readyRuns) breakDeadlock() {
	gate := rr.gate()
	// The first kind. slotHolders are the agent's ready runs that hold a slot of a concurrency limit.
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
	// The second kind takes two agents with their own settings. agentPauses has an entry for each such agent.
	if len(rr.agentPauses) < 2 {
		return
	}
	for _, agent := range gate.Deadlock() {
		rr.dirtyAgents[agent] = struct{}{}
	}
}
