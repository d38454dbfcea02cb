package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// offer is a run that claims can get, now or after its present host.
type offer struct {
	node     // its name is the run's thread
	item     *leaseItem
	dispatch *event.Dispatch
	since    event.Time
	lease    *leaseOwner // while its lease is held or has expired

	enqueued bool         // it is in a tree
	company  int32        // see [event.Suspicion.AfterDeath]; 0: its host is not known to be dead. It can be [companyUnknown]
	promised *Waiter      // it was picked, and the claim is not applied yet
	counted  places.State // how it counts in the slots of its agent
	givenUp  bool         // it was released without a window, which asks for its end
}

// leaseOwner says who has a run, or has had it last.
type leaseOwner struct {
	holder event.HolderID
	key    event.IdempotencyKey
}

func (o *offer) agent() event.AgentName { return o.dispatch.OrZero().Agent }

func (o *offer) thread() event.ThreadID { return event.ThreadID(o.name) }

func (o *offer) run() places.Run { return places.RunOf(o.thread(), o.dispatch, o.item.state) }

// claimable reports whether the run is ready, provided that its limit and its agent have a free slot.
func (o *offer) claimable() bool {
	return o.item.state != event.LeaseStateHeld && !o.item.cancel && !o.dispatch.Deferred() && !o.givenUp
}

// readyRuns knows which runs are ready, and which hosts have runs. It is computed from the views of runs, the settings of
// agents, and the claims.
type readyRuns struct {
	agents
	byAgent      map[event.AgentName]*tenantQueues
	turns        turns
	limits       map[event.LimitKey]*limit
	holders      holders
	suspects     suspectsBelow
	byKey        map[event.IdempotencyKey][]*offer // the runs that each claim has got
	windowPauses *windowPauses
	// dirtyAgents has the agents for which a claim can get a run that it could not get before.
	dirtyAgents map[event.AgentName]struct{}
}

func newReadyRuns(e *windowPauses) *readyRuns {
	return &readyRuns{
		agents:  agents{pauseOfAll: windowPause{until: never}, pauseOfUnoffered: windowPause{until: never}, agentPauses: make(map[event.AgentName]*windowPause)},
		byAgent: make(map[event.AgentName]*tenantQueues), limits: make(map[event.LimitKey]*limit), holders: make(holders), suspects: make(suspectsBelow),
		byKey: make(map[event.IdempotencyKey][]*offer), windowPauses: e, dirtyAgents: make(map[event.AgentName]struct{}),
		turns: turns{agents: make(map[event.AgentName]*agentTurns)},
	}
}

// add adds a run, in the state that its item has now.
func (rr *readyRuns) add(o *offer) {
	if o.hasSlot() {
		rr.addUsedSlots(o, +1)
	}
	if o.lease != nil && o.lease.key != (event.IdempotencyKey{}) {
		rr.byKey[o.lease.key] = append(rr.byKey[o.lease.key], o)
	}
	if o.item.state == event.LeaseStateHeld {
		rr.holders.add(o.host(), o, o.suspicionOnHost())
		rr.recount(o, places.OnHost)
	}
	if o.claimable() {
		rr.enqueue(o)
	}
}

// remove undoes add. Call it before the item changes.
func (rr *readyRuns) remove(o *offer) {
	rr.dequeue(o, places.Absent)
	if o.item.state == event.LeaseStateHeld {
		rr.leaveHolder(o.host(), o)
	}
	if o.hasSlot() {
		rr.addUsedSlots(o, -1)
	}
	if o.lease == nil {
		return
	}
	if others := slices.DeleteFunc(rr.byKey[o.lease.key], func(p *offer) bool { return p == o }); len(others) > 0 {
		rr.byKey[o.lease.key] = others
	} else {
		delete(rr.byKey, o.lease.key)
	}
}

// leaveHolder removes a run from its host. If the run was a suspect, the host may now get another suspect, of any agent.
func (rr *readyRuns) leaveHolder(holder hostID, o *offer) {
	if rr.holders.remove(holder, o) {
		rr.markAllDirty()
	}
}

func (rr *readyRuns) markAllDirty() {
	for agent := range rr.byAgent {
		rr.dirtyAgents[agent] = struct{}{}
	}
}

// enqueue puts a ready run into its tree.
func (rr *readyRuns) enqueue(o *offer) {
	o.enqueued = true
	rr.turns.of(o.agent()).count(event.Tenant(o.name), +1)
	rr.suspects.add(o)
	rr.recount(o, places.Ready)
	if o.needsSlot() {
		rr.joinCohort(o)
		return
	}
	rr.addToTenant(o.agent(), &o.node)
	if o.hasSlot() {
		rr.byAgent[o.agent()].slotHolders[o] = struct{}{}
	}
}

// dequeue takes a run out of its tree. From now on, the run counts with that state in the slots of its agent.
func (rr *readyRuns) dequeue(o *offer, state places.State) {
	rr.recount(o, state)
	if !o.enqueued {
		return
	}
	o.enqueued = false
	rr.turns.of(o.agent()).count(event.Tenant(o.name), -1)
	rr.suspects.remove(o)
	if o.needsSlot() {
		rr.leaveCohort(o)
	} else {
		delete(rr.byAgent[o.agent()].slotHolders, o)
		rr.removeFromTenant(o.agent(), &o.node)
	}
}
