package lease

import (
	"container/list"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/slots"
)

// A host asks for work with a claim, and the leader picks ready runs for it. This file keeps the waiting claims, and makes
// the picks. Its terms:
//   - An [offer] is a run that claims can get. [readyRuns] keeps the offers in trees, sorted by their rank.
//   - A holder is the name under which a host holds leases. An instance is one process of a host.
//   - A [presence] says until when a host, or a group of hosts, counts as alive. [windowPauses] tracks that from the claims,
//     because a run that waits for a live host must not fail at the end of its takeover window.
//   - A slot is the right of one run to have a host. An agent's concurrency and a run's [event.Limit] each bound the slots.

// promiseTime is how long picked runs are promised to a claim, so that no other claim gets them. If the claim's command is
// not applied by then, the runs are ready again.
const promiseTime = 2 * time.Second

// Waiter is a claim that the leader has received: the request of a host for ready runs.
type Waiter struct {
	claim      command.Claim
	host       hostID
	present    []*presence   // what the claim keeps alive. nil after [Claims.Leave]
	queueEntry *list.Element // nil: it waits no longer
	done       chan struct{}
	picks      []command.Pick
	expired    []command.Pick      // those of the picks that are takeovers
	promised   map[*offer]struct{} // the picked runs that have not changed since
	until      time.Duration       // when the promise ends, by the clock windowPauses.now
	// reserved counts the runs that are being created for it: see [Claims.Reserve].
	reserved int
}

// Claim returns the request.
func (w *Waiter) Claim() command.Claim { return w.claim }

// Expired returns the picks that would take over an expired lease. The old host can still be at work.
func (w *Waiter) Expired() []command.Pick { return w.expired }

// Done is closed when the claim has picks or new runs, or when it was withdrawn or replaced by a retry.
func (w *Waiter) Done() <-chan struct{} { return w.done }

// Claims decides which claim gets which run. It belongs to a [Lessor], and is not safe for concurrent use either.
//
// A pick is only a proposal: the state machine checks it again. Until then, the picked run is promised to the claim, so that
// two claims never compete for it in the log.
type Claims struct {
	readyRuns    *readyRuns
	windowPauses *windowPauses
	waiting      map[event.AgentName]*list.List // of waiters, in order of arrival
	open         map[event.IdempotencyKey]*Waiter
	withPicks    map[*Waiter]struct{} // the claims to which runs are promised
}

func newClaims(ready *readyRuns, pauses *windowPauses) *Claims {
	return &Claims{
		readyRuns: ready, windowPauses: pauses, waiting: make(map[event.AgentName]*list.List),
		open: make(map[event.IdempotencyKey]*Waiter), withPicks: make(map[*Waiter]struct{}),
	}
}

// Enter begins a claim. The caller must call Leave. A retry, which has the same key, gets the runs of the earlier attempt. It
// also ends that attempt if it still waits.
func (cs *Claims) Enter(c command.Claim) *Waiter {
	w := &Waiter{claim: c, host: hostOf(&c), done: make(chan struct{})}
	// This is the first claim that the leader sees from this host. Only a claim shows whether a host belongs to one tenant, so
	// the runs that the host holds already can be listed under that tenant only now.
	if cs.windowPauses.holders[host{c.Agent, w.host}] == nil {
		cs.readyRuns.moveRunsToTenantHost(w)
		cs.assign()
	}
	w.present = cs.windowPauses.arrive(&c)
	// If this is a retry, the host may have missed the response. Pick again the runs that the key has got leases for, and
	// those that are still promised to the earlier attempt.
	again := slices.Clone(cs.readyRuns.byKey[c.Key])
	if earlier := cs.open[c.Key]; earlier != nil {
		cs.stopWaiting(earlier)
		for o := range earlier.promised {
			again = append(again, o)
		}
	}
	slices.SortFunc(again, func(a, b *offer) int { return a.rank.compare(b.rank) })
	for _, o := range again {
		if c.Covers(o.thread(), o.item.id) {
			w.pick(o)
		}
	}
	// The host says that it takes no more runs, so its other waiting claims end too.
	if c.Leaves {
		cs.endWaitsOfLeftHosts(c.Agent)
	}
	// A retry that has found its runs need not wait, and a host that has left must not.
	if len(w.picks) > 0 || w.hasLeft() {
		close(w.done)
		return w
	}
	if cs.waiting[c.Agent] == nil {
		cs.waiting[c.Agent] = list.New()
	}
	cs.open[c.Key], w.queueEntry = w, cs.waiting[c.Agent].PushBack(w)
	cs.assignFrom(c.Agent, w.queueEntry, true) // the others in the queue can take none of the ready runs
	return w
}

// hasLeft reports whether the claim's host has said that it takes no more runs. That message can arrive before the claim.
func (w *Waiter) hasLeft() bool {
	return slices.ContainsFunc(w.present, func(p *presence) bool { return p.left })
}

// endWaitsOfLeftHosts ends the waits of hosts that have left. A node or a proxy can keep a claim open after its host has
// aborted it.
func (cs *Claims) endWaitsOfLeftHosts(agent event.AgentName) {
	if cs.waiting[agent] == nil {
		return
	}
	for e := cs.waiting[agent].Front(); e != nil; {
		w := e.Value.(*Waiter)
		e = e.Next()
		if w.hasLeft() {
			cs.stopWaiting(w)
		}
	}
}

// Leave ends a claim, and returns its picks.
func (cs *Claims) Leave(w *Waiter) []command.Pick {
	if len(w.picks) > 0 {
		// This numbers a host at its first run, so that callers of [Claims.Unclaimed] see that a new host has begun to work.
		cs.windowPauses.recordFirstRun(w.present)
	}
	// The host counts as alive for one more lease time.
	cs.windowPauses.depart(w.present, ms(w.claim.LeaseMs))
	w.present = nil
	cs.stopWaiting(w)
	return w.picks
}

// Withdraw says that the claim with this key takes no more runs. Those that are promised to it go to others.
func (cs *Claims) Withdraw(key event.IdempotencyKey) {
	if w := cs.open[key]; w != nil {
		cs.stopWaiting(w)
		cs.putBack(w)
		cs.assign()
	}
}

// HasRuns reports whether the claim with this key has got leases.
func (cs *Claims) HasRuns(key event.IdempotencyKey) bool { return len(cs.readyRuns.byKey[key]) > 0 }

// Reserve chooses a waiting claim for a run that is about to be created, or returns nil. The claim gets no picks until
// [Claims.Settle]. keysChanged is the log index of the last change of an access key. A claim whose credential was checked before
// that index is not chosen, because its key can be revoked by now. A claim with Checked 0 gets only picks, and is never chosen.
//
// The new run overtakes no older one, because a claim waits only while it can take none of the ready runs. Reserve returns
// nil for an agent with a concurrency limit, because only picks count in the agent's slots at once.
func (cs *Claims) Reserve(c *command.CreateRun, keysChanged uint64) (chosen *Waiter) {
	queue, settings := cs.waiting[c.Agent], cs.readyRuns.settings.Of(c.Agent)
	if queue == nil || settings.Paused || settings.Concurrency > 0 {
		return nil
	}
	// Spread new runs over the claims: choose the one with the fewest reservations, and among equals the oldest. A claim
	// without any cannot be beaten, so it ends the search.
	for e := queue.Front(); e != nil && (chosen == nil || chosen.reserved > 0); e = e.Next() {
		w := e.Value.(*Waiter)
		hasTurn := w.reserved < w.claim.Max && (chosen == nil || w.reserved < chosen.reserved)
		if hasTurn && w.claim.Checked >= max(keysChanged, 1) && w.claim.Covers(c.Thread, c.Run) {
			chosen = w
		}
	}
	if chosen != nil {
		chosen.reserved++
	}
	return chosen
}

// Settle ends the reservations of a claim. over says that the claim ends, for example because it has got a new run. Otherwise
// it waits again at its old position in the queue.
func (cs *Claims) Settle(w *Waiter, over bool) {
	w.reserved = 0
	if over {
		cs.stopWaiting(w)
	} else if w.queueEntry != nil {
		cs.readyRuns.dirtyAgents[w.claim.Agent] = struct{}{}
		cs.assign()
	}
}

// pick adds a run to the claim's picks. If the run's host has died, Company counts the runs on that host that are equally
// suspected of the crash.
func (w *Waiter) pick(o *offer) {
	p := command.Pick{Run: o.item.id, Epoch: o.item.epoch, Company: int(max(0, o.company))}
	w.picks = append(w.picks, p)
	if o.item.state == event.LeaseStateLapsed && o.lease.key != w.claim.Key { // a retry keeps the epoch
		w.expired = append(w.expired, p)
	}
}

// stopWaiting removes a claim from its queue, and wakes its caller.
func (cs *Claims) stopWaiting(w *Waiter) {
	if w.queueEntry == nil {
		return
	}
	queue := cs.waiting[w.claim.Agent]
	queue.Remove(w.queueEntry)
	if queue.Len() == 0 {
		delete(cs.waiting, w.claim.Agent)
	}
	w.queueEntry = nil
	close(w.done)
	cs.forget(w)
}

// forget drops a claim that waits no longer, if no run is promised to it.
func (cs *Claims) forget(w *Waiter) {
	if len(w.promised) > 0 {
		return
	}
	delete(cs.withPicks, w)
	if cs.open[w.claim.Key] == w {
		delete(cs.open, w.claim.Key)
	}
}

// assign gives the runs that have become ready to the waiting claims. A host that is paused or cut off can still have a
// waiting claim. So assign makes two passes. Only the second one returns a run to the holder whose lease on it has expired.
func (cs *Claims) assign() {
	// readyRuns marks an agent as dirty when a claim can get one of its runs that it could not get before.
	for agent := range cs.readyRuns.dirtyAgents {
		for _, allowSameHolder := range [...]bool{false, true} {
			if queue := cs.waiting[agent]; queue != nil {
				cs.assignFrom(agent, queue.Front(), allowSameHolder)
			}
		}
	}
	clear(cs.readyRuns.dirtyAgents)
}

// searchingClaim is a waiting claim with its search, while runs are assigned.
type searchingClaim struct {
	*Waiter
	search *search
}

// searchFor begins the search of a claim. With allowSameHolder, the claim may get runs on which the lease of its own holder
// has expired.
func (cs *Claims) searchFor(w *Waiter, allowSameHolder bool) searchingClaim {
	c := &w.claim
	return searchingClaim{w, cs.readyRuns.search(c.Agent, c.Reach, func(o *offer) bool {
		// The host must also have room for the run if it is suspected of crashing hosts (crash_loop.go), and must not have
		// given it back before (fail_given_back_runs.go).
		return (allowSameHolder || o.lease == nil || o.lease.holder != c.Holder) && cs.readyRuns.holders.admits(w.host, o.suspicion()) &&
			!o.givenBackBy().Has(c.Instance)
	})}
}

// assignFrom assigns runs round-robin to the claims from first on: one run to each claim, then a second one, and so on. It
// skips the rest of the queue when no run is left.
func (cs *Claims) assignFrom(agent event.AgentName, first *list.Element, allowSameHolder bool) {
	var served []searchingClaim
	left := cs.readyRuns.search(agent, everything, anyRun)
	// First round: one run for each claim. left searches all threads, and only shows whether any run remains.
	for e := first; e != nil && left.first() != nil; e = e.Next() {
		if w := e.Value.(*Waiter); w.wantsMore() {
			if sc := cs.searchFor(w, allowSameHolder); cs.pickNext(sc) {
				served = append(served, sc)
			}
		}
	}
	// Further rounds: a claim drops out when it has enough runs, or finds none.
	for more := slices.Clone(served); len(more) > 0; {
		more = slices.DeleteFunc(more, func(sc searchingClaim) bool { return !sc.wantsMore() || !cs.pickNext(sc) })
	}
	// The trees of ready runs must not change during a search. The searches are over now, so the picked runs can leave them.
	for _, sc := range served {
		for o := range sc.promised {
			cs.readyRuns.dequeue(o, slots.OnHost)
		}
		sc.until, cs.withPicks[sc.Waiter] = cs.windowPauses.now()+promiseTime, struct{}{}
		cs.stopWaiting(sc.Waiter)
	}
}

func (w *Waiter) wantsMore() bool { return len(w.picks) < w.claim.Max && w.reserved == 0 }

// pickNext promises one more run to a claim. It reports whether there was one.
func (cs *Claims) pickNext(sc searchingClaim) bool {
	o := sc.search.first()
	if o == nil {
		return false
	}
	if sc.promised == nil {
		sc.promised = make(map[*offer]struct{})
	}
	o.promised, sc.promised[o] = sc.Waiter, struct{}{}
	sc.pick(o)
	// Count the run at once, so that the next pick sees it: for its host, in its agent's slots, as the turn of its tenant
	// (o.name is the run's thread), and in the slots of its limit.
	cs.readyRuns.holders.add(sc.host, o, o.suspicion())
	cs.readyRuns.count(o, slots.OnHost)
	cs.readyRuns.turns.of(o.agent()).serve(event.Tenant(o.name))
	if o.needsSlot() {
		cs.readyRuns.limitOf(o).usedSlots++ // not addUsedSlots, because the trees must not change before the search is over
	}
	return true
}

// endPromise ends the promise of a run.
func (cs *Claims) endPromise(o *offer) {
	w := o.promised
	if w == nil {
		return
	}
	o.promised = nil
	delete(w.promised, o)
	cs.forget(w)
	cs.readyRuns.leaveHolder(w.host, o)
	if o.needsSlot() {
		cs.readyRuns.addUsedSlots(o, -1)
	}
}

// putBack makes the runs that are promised to a claim ready again.
func (cs *Claims) putBack(w *Waiter) {
	for o := range w.promised {
		cs.endPromise(o)
		cs.readyRuns.enqueue(o)
	}
}

// expire makes promised runs ready again if the claim's command was not applied within promiseTime.
func (cs *Claims) expire(now time.Duration) {
	for w := range cs.withPicks {
		if w.until <= now {
			cs.putBack(w)
		}
	}
}
