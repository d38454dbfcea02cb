package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// A host asks for runs with a claim. This file tracks which runs are ready, which means that a claim can get them. They wait in
// trees, in the order in which claims get them (tenant_queues.go).
//
// A slot is a unit of concurrency. An agent can have a maximum number of slots, and so can a limit, which is a key that several
// runs share. A run with a limit either has a slot in it (hasSlot), must get one before it gets a host (needsSlot), or has
// yielded its slot for a wait. The slots of an agent are counted separately: recount sets the [places.State] with which a run
// counts there. "Place" is an older word for a slot.
//
// A suspect is a run whose host has died, and that may have caused the crash (crash_loop.go).

// offer is a run that claims can get, now or after its present host.
type offer struct {
	node // the run's entry in a tree. Its name is the run's thread
	// item has the state and the deadlines of the run's lease.
	item *leaseItem
	// dispatch has what decides which host gets the run, and when, such as its agent and its limit.
	dispatch *event.Dispatch
	since    event.Time  // the time of the run's last change
	lease    *leaseOwner // while its lease is held or has expired

	enqueued bool // it is in a tree
	// company is the number of runs that could have caused the death of this run's host, including this one. It is 0 if the host
	// is not known to be dead, and it can be [companyUnknown]. See [event.Suspicion.AfterDeath].
	company  int32
	promised *Waiter      // the claim for which it was picked, until that claim is applied
	counted  places.State // how it counts in the slots of its agent
	givenUp  bool         // its host has released it with a takeover window of 0, which asks the cluster to end it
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
	return o.item.state != event.LeaseStateHeld && !o.item.cancelRequested && !o.dispatch.Deferred() && !o.givenUp
}

// readyRuns knows which runs are ready, and which hosts have runs. It is only in the leader's memory. It is computed from what
// the state machine reports about runs ([event.LeaseView]), the settings of agents, and the claims.
type readyRuns struct {
	// agents has the settings of agents, and the slots that each one uses.
	agents
	byAgent      map[event.AgentName]*tenantQueues
	turns        turns // when each tenant last got a run
	limits       map[event.LimitKey]*limit
	holders      holders
	suspects     suspectsBelow                     // the ready suspects, by the thread of the run that they descend from
	byKey        map[event.IdempotencyKey][]*offer // the runs that each claim has got
	windowPauses *windowPauses                     // which hosts are alive. They pause the takeover windows of ready runs
	// dirtyAgents has the agents for which a claim can get a run that it could not get before.
	dirtyAgents map[event.AgentName]struct{}
}

func newReadyRuns(pauses *windowPauses) *readyRuns {
	return &readyRuns{
		agents:  agents{pauseOfAll: windowPause{until: never}, pauseOfUnoffered: windowPause{until: never}, agentPauses: make(map[event.AgentName]*windowPause)},
		byAgent: make(map[event.AgentName]*tenantQueues), limits: make(map[event.LimitKey]*limit), holders: make(holders), suspects: make(suspectsBelow),
		byKey: make(map[event.IdempotencyKey][]*offer), windowPauses: pauses, dirtyAgents: make(map[event.AgentName]struct{}),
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
		// The host remembers which of its runs are suspects, so that claims can keep suspects apart.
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

// leaveHolder removes a run from its host. Suspects are kept apart on different hosts. So if the run was a suspect, the host may
// now get another one, of any agent.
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
	// The runs that need a slot in the same limit wait together, in a cohort.
	if o.needsSlot() {
		rr.joinCohort(o)
		return
	}
	rr.addToTenant(o.agent(), &o.node)
	// The run has kept the slot in its limit, for example after its lease has expired. slotHolders lists such runs, because
	// they may exceed their agent's concurrency to end a deadlock (breakDeadlock).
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
