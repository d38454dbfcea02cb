package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// agents has the settings of the agents, their places, and the excuses that follow from both.
type agents struct {
	settings *event.Agents
	slots    places.Count

	pauseOfAll       windowPause
	pauseOfUnoffered windowPause                      // for the runs that no claim gets. They count as runs without a name
	agentPauses      map[event.AgentName]*windowPause // it is paused, keeps its runs waiting, or has no free place
}

func (a *agents) gate() *places.Gate { return a.slots.Gate(a.settings) }

// Agents returns the settings of agents that the Lessor follows, or nil.
func (l *Lessor) Agents() *event.Agents { return l.readyRuns.settings }

// configure takes new settings.
func (rr *readyRuns) configure(settings *event.Agents, level event.Level) {
	rr.settings, rr.slots.Level = settings, level
	rr.windowPauses.set(&rr.pauseOfAll, settings.Paused, 0)
	rr.windowPauses.set(&rr.pauseOfUnoffered, settings.Of("").Paused, 0)
	for agent := range settings.Named {
		if rr.agentPauses[agent] == nil {
			rr.agentPauses[agent] = &windowPause{until: never}
		}
	}
	for agent := range rr.agentPauses {
		rr.reviewAgent(agent)
	}
	rr.markAllDirty()
}

func (rr *readyRuns) reviewAgent(agent event.AgentName) {
	if e := rr.agentPauses[agent]; e != nil {
		rr.windowPauses.set(e, rr.keepsWaiting(agent) || rr.gate().Free(agent) <= 0, 0)
	}
}

// keepsWaiting reports whether a setting stops the windows of an agent's runs.
func (a *agents) keepsWaiting(agent event.AgentName) bool {
	s := a.settings.Of(agent)
	return s.Paused || s.KeepWaiting
}

// pauseOf returns the excuse of its agent that a run has longest.
func (a *agents) pauseOf(it *leaseItem) *windowPause {
	if it.offer == nil {
		return &a.pauseOfUnoffered
	}
	if ofAgent := a.agentPauses[it.offer.agent()]; ofAgent != nil && ofAgent.until >= a.pauseOfAll.until {
		return ofAgent
	}
	return &a.pauseOfAll
}

// count changes how a run counts in the places of its agent. It changes no tree: see [readyRuns.recount].
func (rr *readyRuns) count(o *offer, state places.State) {
	rr.slots.Move(o.run(), o.counted, state)
	o.counted = state
}

// recount is count, and draws the consequences.
func (rr *readyRuns) recount(o *offer, state places.State) {
	rr.count(o, state)
	rr.rerank(o.agent(), event.Tenant(o.name))
	if rr.settings.Of(o.agent()).Concurrency > 0 {
		rr.reviewAgent(o.agent())
		rr.dirtyAgents[o.agent()] = struct{}{}
	}
}

// breakDeadlock lets the claims look again at agents that only wait for each other, or for a limit that one of their ready runs
// keeps. A change of one agent can bring another one into this state.
//
// The cluster knows only of calls. It cannot help a run that waits for another run in a different way.
func (rr *readyRuns) breakDeadlock() {
	gate := rr.gate()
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
	if len(rr.agentPauses) < 2 {
		return
	}
	for _, agent := range gate.Deadlock() {
		rr.dirtyAgents[agent] = struct{}{}
	}
}
