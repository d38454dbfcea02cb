package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/slots"
)

// A run is ready if a claim, which is a host's request for runs, can get it. This file enters each [offer] into the leader's
// indexes, and takes it out again. Say a run of the agent "mail" has a concurrency limit:
//
//   - While it waits for its first host, it is enqueued: it is in the trees that claims search.
//   - While a host holds it, it counts for that host, and uses one slot of "mail" and one of its limit.
//   - If the lease expires, it is enqueued again. It keeps the slot in its limit.
//
// An offer is a run that claims can get, now or after its present host. Its item has the state of its lease, and its name is the
// id of its thread. recount sets how it counts in the slots of its agent.

// readyRuns knows which runs are ready, and which hosts have runs. It is only in the leader's memory. It is computed from what
// the state machine reports about runs ([command.LeaseView]), the settings of agents, and the claims.
type readyRuns struct {
	agents                                         // their settings and slots
	byAgent      map[event.AgentName]*tenantQueues // the trees of the enqueued runs
	turns        turns                             // when each tenant last got a run
	limits       map[event.LimitKey]*limit
	holders      holders                           // the runs of each host
	suspects     suspectsBelow                     // the enqueued runs that may have crashed a host
	byKey        map[event.IdempotencyKey][]*offer // the runs that each claim has got
	windowPauses *windowPauses
	// dirtyAgents has the agents for which a claim can get a run that it could not get before.
	dirtyAgents map[event.AgentName]struct{}
}

func newReadyRuns(pauses *windowPauses) *readyRuns {
	return &readyRuns{
		pauseOfAll:       windowPause{until: neverBegun},
		pauseOfUnoffered: windowPause{until: neverBegun},
		agentPauses:      make(map[event.AgentName]*windowPause),
		byAgent:          make(map[event.AgentName]*tenantQueues),
		turns:            turns{agents: make(map[event.AgentName]*agentTurns)},
		limits:           make(map[event.LimitKey]*limit),
		holders:          make(holders),
		suspects:         make(suspectsBelow),
		byKey:            make(map[event.IdempotencyKey][]*offer),
		windowPauses:     pauses,
		dirtyAgents:      make(map[event.AgentName]struct{}),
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
		rr.recount(o, slots.OnHost)
	}
	if o.claimable() {
		rr.enqueue(o)
	}
}

// remove undoes add. Call it before the item changes.
func (rr *readyRuns) remove(o *offer) {
	rr.dequeue(o, slots.Absent)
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

// leaveHolder removes a run from its host. A host gets only few runs at once that are suspected of crashing hosts. So if this run
// was one, the host may now get another one, of any agent.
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
	rr.recount(o, slots.Ready)
	if o.needsSlot() { // it waits together with the other runs that need a slot in its limit
		rr.joinCohort(o)
		return
	}
	rr.addToTenant(o.agent(), &o.node)
	if o.hasSlot() { // other runs may wait for this slot: see breakDeadlock
		rr.byAgent[o.agent()].slotHolders[o] = struct{}{}
	}
}

// dequeue takes a run out of its tree. From now on, the run counts with that state in the slots of its agent.
func (rr *readyRuns) dequeue(o *offer, state slots.State) {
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
