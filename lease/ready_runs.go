package lease

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// offer is a run that claims can get, now or after its present host.
type offer struct {
	node     // its name is the run's thread
	item     *item
	dispatch *event.Dispatch
	since    event.Time
	lease    *tenancy // while its lease is held or has expired

	filed    bool    // it is in a tree
	company  int32   // see [event.Suspicion.AfterDeath]; 0: its host is not known to be dead. It can be [unclear]
	promised *Waiter // it was picked, and the claim is not applied yet
	counted  places.State
	givenUp  bool // it was released without a window, which asks for its end
}

// tenancy says who has a run, or has had it last.
type tenancy struct {
	holder event.HolderID
	key    event.IdempotencyKey
}

func (o *offer) agent() event.AgentName { return o.dispatch.OrZero().Agent }

func (o *offer) thread() event.ThreadID { return event.ThreadID(o.name) }

func (o *offer) run() places.Run { return places.RunOf(o.thread(), o.dispatch, o.item.state) }

// claimable reports whether the run is ready, if its limit and its agent have a place.
func (o *offer) claimable() bool {
	return o.item.state != event.LeaseStateHeld && !o.item.cancel && !o.dispatch.Deferred() && !o.givenUp
}

// board knows which runs are ready, and which hosts have runs. It follows from the views of runs, the settings of
// agents, and the claims.
type board struct {
	agents
	ready    map[event.AgentName]*tenants
	turns    turns
	limits   map[event.LimitKey]*limit
	holders  holders
	suspects suspectsBelow
	byKey    map[event.IdempotencyKey][]*offer // the runs that each claim has got
	excuses  *excuses
	// stirred has the agents for which a claim can get a run that it could not get before.
	stirred map[event.AgentName]struct{}
}

func newBoard(e *excuses) *board {
	return &board{
		agents: agents{pauseOfAll: excuse{until: never}, pauseOfUnoffered: excuse{until: never}, heldBack: make(map[event.AgentName]*excuse)},
		ready:  make(map[event.AgentName]*tenants), limits: make(map[event.LimitKey]*limit), holders: make(holders), suspects: make(suspectsBelow),
		byKey: make(map[event.IdempotencyKey][]*offer), excuses: e, stirred: make(map[event.AgentName]struct{}),
		turns: turns{agents: make(map[event.AgentName]*agentTurns)},
	}
}

// add enters a run as its item describes it.
func (b *board) add(o *offer) {
	if o.hasPlace() {
		b.place(o, +1)
	}
	if o.lease != nil && o.lease.key != (event.IdempotencyKey{}) {
		b.byKey[o.lease.key] = append(b.byKey[o.lease.key], o)
	}
	if o.item.state == event.LeaseStateHeld {
		b.holders.add(o.host(), o, o.watched())
		b.recount(o, places.OnHost)
	}
	if o.claimable() {
		b.file(o)
	}
}

// remove undoes add. Call it before the item changes.
func (b *board) remove(o *offer) {
	b.unfile(o, places.Absent)
	if o.item.state == event.LeaseStateHeld {
		b.leaveHolder(o.host(), o)
	}
	if o.hasPlace() {
		b.place(o, -1)
	}
	if o.lease == nil {
		return
	}
	if others := slices.DeleteFunc(b.byKey[o.lease.key], func(p *offer) bool { return p == o }); len(others) > 0 {
		b.byKey[o.lease.key] = others
	} else {
		delete(b.byKey, o.lease.key)
	}
}

// leaveHolder takes a run from a holder. Without a suspect, the holder may get others, of any agent.
func (b *board) leaveHolder(holder hostID, o *offer) {
	if b.holders.remove(holder, o) {
		b.stirAll()
	}
}

func (b *board) stirAll() {
	for agent := range b.ready {
		b.stirred[agent] = struct{}{}
	}
}

// file puts a ready run into its tree.
func (b *board) file(o *offer) {
	o.filed = true
	b.turns.of(o.agent()).count(event.Tenant(o.name), +1)
	b.suspects.add(o)
	b.recount(o, places.Ready)
	if o.needsPlace() {
		b.joinCohort(o)
	} else if b.list(o.agent(), &o.node); o.hasPlace() {
		b.ready[o.agent()].keepers[o] = struct{}{}
	}
}

// unfile takes a run out of its tree. From now on it counts with that state.
func (b *board) unfile(o *offer, state places.State) {
	b.recount(o, state)
	if !o.filed {
		return
	}
	o.filed = false
	b.turns.of(o.agent()).count(event.Tenant(o.name), -1)
	b.suspects.remove(o)
	if o.needsPlace() {
		b.leaveCohort(o)
	} else {
		delete(b.ready[o.agent()].keepers, o)
		b.unlist(o.agent(), &o.node)
	}
}
