package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// agents has the settings of the agents, their places, and the excuses that follow from both.
type agents struct {
	settings *event.Agents
	places   places.Count

	pauseOfAll       excuse
	pauseOfUnoffered excuse                      // for the runs that no claim gets. They count as runs without a name
	heldBack         map[event.AgentName]*excuse // it is paused, keeps its runs waiting, or has no free place
}

func (a *agents) gate() *places.Gate { return a.places.Gate(a.settings) }

// Agents returns the settings of agents that the Lessor follows, or nil.
func (l *Lessor) Agents() *event.Agents { return l.board.settings }

// configure takes new settings.
func (b *board) configure(settings *event.Agents, level event.Level) {
	b.settings, b.places.Level = settings, level
	b.excuses.set(&b.pauseOfAll, settings.Paused, 0)
	b.excuses.set(&b.pauseOfUnoffered, settings.Of("").Paused, 0)
	for agent := range settings.Named {
		if b.heldBack[agent] == nil {
			b.heldBack[agent] = &excuse{until: never}
		}
	}
	for agent := range b.heldBack {
		b.reviewAgent(agent)
	}
	b.stirAll()
}

func (b *board) reviewAgent(agent event.AgentName) {
	if e := b.heldBack[agent]; e != nil {
		b.excuses.set(e, b.keepsWaiting(agent) || b.gate().Free(agent) <= 0, 0)
	}
}

// keepsWaiting reports whether a setting stops the windows of an agent's runs.
func (a *agents) keepsWaiting(agent event.AgentName) bool {
	s := a.settings.Of(agent)
	return s.Paused || s.KeepWaiting
}

// excuseOf returns the excuse of its agent that a run has longest.
func (a *agents) excuseOf(it *item) *excuse {
	if it.offer == nil {
		return &a.pauseOfUnoffered
	}
	if own := a.heldBack[it.offer.agent()]; own != nil && own.until >= a.pauseOfAll.until {
		return own
	}
	return &a.pauseOfAll
}

// count changes how a run counts in the places of its agent. It changes no tree: see [board.recount].
func (b *board) count(o *offer, state places.State) {
	b.places.Move(o.run(), o.counted, state)
	o.counted = state
}

// recount is count, and draws the consequences.
func (b *board) recount(o *offer, state places.State) {
	b.count(o, state)
	b.rerank(o.agent(), event.Tenant(o.name))
	if b.settings.Of(o.agent()).Concurrency > 0 {
		b.reviewAgent(o.agent())
		b.stirred[o.agent()] = struct{}{}
	}
}

// breakDeadlock lets the claims look again at agents that only wait for each other, or for a limit that one of their ready runs
// keeps. A change of one agent can bring another one into this state.
//
// The cluster knows only of calls. It cannot help a run that waits for another run in a different way.
func (b *board) breakDeadlock() {
	gate := b.gate()
	for agent, all := range b.ready {
		if gate.Free(agent) > 0 {
			continue
		}
		for o := range all.keepers {
			if gate.Unblocks(o.run()) {
				b.stirred[agent] = struct{}{}
			}
		}
	}
	if len(b.heldBack) < 2 {
		return
	}
	for _, agent := range gate.Deadlock() {
		b.stirred[agent] = struct{}{}
	}
}
