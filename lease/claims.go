package lease

import (
	"container/list"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// promiseTime is how long picked runs are kept for a claim. If its command is not applied by then, others can get them.
const promiseTime = 2 * time.Second

// Waiter is a claim that the leader knows.
type Waiter struct {
	claim      event.Claim
	host       hostID
	present    []*presence   // nil after [Claims.Leave]
	queueEntry *list.Element // nil: it waits no longer
	done       chan struct{}
	picks      []event.Pick
	expired    []event.Pick        // those of the picks that are takeovers
	promised   map[*offer]struct{} // the picked runs that have not changed since
	until      time.Duration       // how long they are kept
	// reserved counts the runs that are being created for it: see [Claims.Reserve].
	reserved int
}

// Claim returns what was asked for.
func (w *Waiter) Claim() event.Claim { return w.claim }

// Expired returns the picks that would take over an expired lease. Its host can still be at work.
func (w *Waiter) Expired() []event.Pick { return w.expired }

// Done is closed when the claim has picks or new runs, or when it was withdrawn or repeated.
func (w *Waiter) Done() <-chan struct{} { return w.done }

// Claims decides which claim gets which run. It belongs to a [Lessor], and is no safer for concurrent use.
//
// Its picks are only a choice: the state machine checks them again. They are kept for the claim meanwhile, so that two
// claims never compete in the log.
type Claims struct {
	readyRuns    *readyRuns
	windowPauses *windowPauses
	waiting      map[event.AgentName]*list.List // of waiters, in order of arrival
	open         map[event.IdempotencyKey]*Waiter
	withPicks    map[*Waiter]struct{} // those for which runs are kept
}

func newClaims(b *readyRuns, e *windowPauses) *Claims {
	return &Claims{
		readyRuns: b, windowPauses: e, waiting: make(map[event.AgentName]*list.List),
		open: make(map[event.IdempotencyKey]*Waiter), withPicks: make(map[*Waiter]struct{}),
	}
}

// Enter begins a claim. The caller must call Leave. A repetition gets the runs of the earlier attempt, and ends that attempt
// if it still waits.
func (cs *Claims) Enter(c event.Claim) *Waiter {
	w := &Waiter{claim: c, host: hostOf(&c), done: make(chan struct{})}
	if cs.windowPauses.holders[host{c.Agent, w.host}] == nil {
		cs.readyRuns.moveRunsToTenantHost(w)
		cs.assign()
	}
	w.present = cs.windowPauses.arrive(&c)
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
	if c.Leaves {
		cs.endWaitsOfLeftHosts(c.Agent)
	}
	if len(w.picks) > 0 || w.hasLeft() {
		close(w.done)
		return w
	}
	if cs.waiting[c.Agent] == nil {
		cs.waiting[c.Agent] = list.New()
	}
	cs.open[c.Key], w.queueEntry = w, cs.waiting[c.Agent].PushBack(w)
	cs.assignFrom(c.Agent, w.queueEntry, true) // the others in the line can take none of the ready runs
	return w
}

// hasLeft reports whether the host of an open claim has said that it takes no more runs. That can overtake the claim.
func (w *Waiter) hasLeft() bool {
	return slices.ContainsFunc(w.present, func(p *presence) bool { return p.left })
}

// endWaitsOfLeftHosts ends the waits of hosts that have left. A node or a proxy can keep a claim open after its host has aborted it.
func (cs *Claims) endWaitsOfLeftHosts(agent event.AgentName) {
	if cs.waiting[agent] == nil {
		return
	}
	for e := cs.waiting[agent].Front(); e != nil; {
		w := e.Value.(*Waiter)
		if e = e.Next(); w.hasLeft() {
			cs.stopWaiting(w)
		}
	}
}

// Leave ends a claim, and returns its picks.
func (cs *Claims) Leave(w *Waiter) []event.Pick {
	if len(w.picks) > 0 {
		cs.windowPauses.recordFirstRun(w.present)
	}
	cs.windowPauses.depart(w.present, ms(w.claim.LeaseMs))
	w.present = nil
	cs.stopWaiting(w)
	return w.picks
}

// Withdraw says that the claim with this key takes no more runs. Those that are kept for it go to others.
func (cs *Claims) Withdraw(key event.IdempotencyKey) {
	if w := cs.open[key]; w != nil {
		cs.stopWaiting(w)
		cs.putBack(w)
		cs.assign()
	}
}

// HasRuns reports whether the claim with this key has got leases.
func (cs *Claims) HasRuns(key event.IdempotencyKey) bool { return len(cs.readyRuns.byKey[key]) > 0 }

// Reserve chooses a waiting claim for a run that is about to be created, or returns nil. It takes only claims whose
// credential was checked at the log entry keysChanged or later. The claim gets no picks until [Claims.Settle].
//
// The run passes no older one, because a claim waits only while it can take none of the ready runs. An agent with a
// concurrency gets only picks, because those count in its places at once.
func (cs *Claims) Reserve(c *event.CreateRun, keysChanged uint64) (chosen *Waiter) {
	queue, settings := cs.waiting[c.Agent], cs.readyRuns.settings.Of(c.Agent)
	if queue == nil || settings.Paused || settings.Concurrency > 0 {
		return nil
	}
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

// Settle ends the reservations of a claim. Unless it is over, it waits again at its old place in the line.
func (cs *Claims) Settle(w *Waiter, over bool) {
	if w.reserved = 0; over {
		cs.stopWaiting(w)
	} else if w.queueEntry != nil {
		cs.readyRuns.dirtyAgents[w.claim.Agent] = struct{}{}
		cs.assign()
	}
}

func (w *Waiter) pick(o *offer) {
	p := event.Pick{Run: o.item.id, Epoch: o.item.epoch, Company: int(max(0, o.company))}
	w.picks = append(w.picks, p)
	if o.item.state == event.LeaseStateLapsed && o.lease.key != w.claim.Key { // a repetition keeps the epoch
		w.expired = append(w.expired, p)
	}
}

func (cs *Claims) stopWaiting(w *Waiter) {
	if w.queueEntry == nil {
		return
	}
	queue := cs.waiting[w.claim.Agent]
	if queue.Remove(w.queueEntry); queue.Len() == 0 {
		delete(cs.waiting, w.claim.Agent)
	}
	w.queueEntry = nil
	close(w.done)
	cs.forget(w)
}

// forget drops a claim that waits no longer, if no run is kept for it.
func (cs *Claims) forget(w *Waiter) {
	if len(w.promised) > 0 {
		return
	}
	delete(cs.withPicks, w)
	if cs.open[w.claim.Key] == w {
		delete(cs.open, w.claim.Key)
	}
}

// assign gives the runs that have become ready to the waiting claims. The claim of a paused or cut-off host can still wait.
// So a run goes back to the holder whose lease has expired only if no other claim takes it.
func (cs *Claims) assign() {
	for agent := range cs.readyRuns.dirtyAgents {
		for _, allowSameHolder := range [...]bool{false, true} {
			if queue := cs.waiting[agent]; queue != nil {
				cs.assignFrom(agent, queue.Front(), allowSameHolder)
			}
		}
	}
	clear(cs.readyRuns.dirtyAgents)
}

// searchingClaim is a waiting claim while deal distributes runs.
type searchingClaim struct {
	*Waiter
	search *search
}

// searchFor begins the search of a claim. With back, it may get the runs on which the lease of its holder has expired.
func (cs *Claims) searchFor(w *Waiter, allowSameHolder bool) searchingClaim {
	c := &w.claim
	return searchingClaim{w, cs.readyRuns.search(c.Agent, c.Reach, func(o *offer) bool {
		return (allowSameHolder || o.lease == nil || o.lease.holder != c.Holder) && cs.readyRuns.holders.admits(w.host, o.suspicion()) &&
			!o.givenBackBy().Has(c.Instance)
	})}
}

// assignFrom gives one run to each claim from first on, then a second one, and so on. It does not look at the rest of the line
// when no run is left.
func (cs *Claims) assignFrom(agent event.AgentName, first *list.Element, allowSameHolder bool) {
	var served []searchingClaim
	left := cs.readyRuns.search(agent, everything, anyRun)
	for e := first; e != nil && left.first() != nil; e = e.Next() {
		if w := e.Value.(*Waiter); w.wantsMore() {
			if h := cs.searchFor(w, allowSameHolder); cs.pickNext(h) {
				served = append(served, h)
			}
		}
	}
	for more := slices.Clone(served); len(more) > 0; {
		more = slices.DeleteFunc(more, func(h searchingClaim) bool { return !h.wantsMore() || !cs.pickNext(h) })
	}
	for _, h := range served { // only now may the trees change
		for o := range h.promised {
			cs.readyRuns.dequeue(o, places.OnHost)
		}
		h.until, cs.withPicks[h.Waiter] = cs.windowPauses.now()+promiseTime, struct{}{}
		cs.stopWaiting(h.Waiter)
	}
}

func (w *Waiter) wantsMore() bool { return len(w.picks) < w.claim.Max && w.reserved == 0 }

// pickNext promises one more run to a claim. It reports whether there was one.
func (cs *Claims) pickNext(h searchingClaim) bool {
	o := h.search.first()
	if o == nil {
		return false
	}
	if h.promised == nil {
		h.promised = make(map[*offer]struct{})
	}
	o.promised, h.promised[o] = h.Waiter, struct{}{}
	h.pick(o)
	cs.readyRuns.holders.add(h.host, o, o.suspicion())
	cs.readyRuns.count(o, places.OnHost)
	cs.readyRuns.turns.of(o.agent()).serve(event.Tenant(o.name))
	if o.needsSlot() {
		cs.readyRuns.limitOf(o).usedSlots++ // unfile reviews the limit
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

// putBack makes the runs that are kept for a claim ready again.
func (cs *Claims) putBack(w *Waiter) {
	for o := range w.promised {
		cs.endPromise(o)
		cs.readyRuns.enqueue(o)
	}
}

// expire puts back the runs of claims whose command has not come.
func (cs *Claims) expire(now time.Duration) {
	for w := range cs.withPicks {
		if w.until <= now {
			cs.putBack(w)
		}
	}
}
