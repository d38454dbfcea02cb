package lease

import (
	"container/heap"
	"time"

	"github.com/runlog/runlog/event"
)

// This file connects the Lessor with the runs that claims can get. A claim is a host's request for runs. Its words:
//
//   - An item ([leaseItem]) is what the Lessor knows about the lease of one run.
//   - A view ([event.LeaseView]) is what the state machine reports about a run after a change. Its Offer.Order is 0 if no
//     claim can get the run.
//   - An [offer] is the entry of an item among the runs that claims can get. Its run is "promised" from the moment at which
//     the leader picks it for a claim until that claim is applied.
//   - The takeover window is how long a run can be without a live lease before the cluster ends it. The window can be
//     paused, for example while a host is alive. A run that waits for the end of such a [windowPause] is "parked".
//   - A suspect is a run whose host has died, and that may have caused this (crash_loop.go). A strike is a death that counts
//     against the run, because no other run was as likely a cause.
//
// The file keeps the offer of each item up to date, extends takeover windows that are paused, and starts sleeping runs when
// their time has come.

// Claims returns the claims of this leader term.
func (l *Lessor) Claims() *Claims { return l.claims }

// describes reports whether the item and its offer are up to date: v says nothing new about them. That is the usual case,
// because most views come from appends.
func (it *leaseItem) describes(v *event.LeaseView) bool {
	if it.offer == nil {
		return v.Offer.Order == 0 && it.parked == nil
	}
	return v.Offer.Order != 0 && it.offer.dispatch == v.Offer.Dispatch && it.epoch == v.Epoch && it.state == v.State && it.cancelRequested == v.CancelRequested
}

// retract removes an item's offer from [readyRuns], before the item changes to v. If the run's host has died, it returns the
// run's company: the number of runs that could have caused that death, including this one (crash_loop.go).
func (l *Lessor) retract(it *leaseItem, v *event.LeaseView) (company int32) {
	l.windowPauses.unpark(it)
	o := it.offer
	if o == nil {
		return 0
	}
	// The lease has expired, so its host counts as dead. For the first such run of a host, o.company is still 0. recordDeath
	// then sets that field for all runs of the host, including this one.
	if v.State == event.LeaseStateLapsed && v.Epoch == it.epoch && !v.Ended {
		if it.state == event.LeaseStateHeld && o.company == 0 {
			l.readyRuns.holders.recordDeath(o.host())
		}
		company = o.company
	}
	// The offer decides whether the item is in the heap of sleeping runs or in that of the other deadlines. So the item must
	// leave its heap before the offer changes.
	l.unschedule(it)
	l.claims.endPromise(o)
	l.readyRuns.remove(o)
	it.offer = nil
	return company
}

// offer adds an item to [readyRuns] if claims can get its run.
func (l *Lessor) offer(it *leaseItem, v *event.LeaseView, company int32) {
	if v.Offer.Order == 0 {
		return
	}
	o := &offer{item: it, dispatch: v.Offer.Dispatch, since: v.Offer.Since, company: company}
	// The runs are in a tree that is sorted by thread. Each node covers the threads from name to last, here only one.
	o.node = node{name: string(v.Offer.Thread), last: string(v.Offer.Thread), rank: rank{order: v.Offer.Order}, of: o}
	// A host that releases a run with a window of 0 gives it up: it asks the cluster to end the run.
	o.givenUp = it.state == event.LeaseStateReleased && it.windowMs != nil && *it.windowMs == 0
	// Claims get runs in the order of three classes: struck (suspects with a strike), separated (other suspects), and ordinary.
	// struck is the zero value, so it needs no case. s.AtOnce is how many suspects the run's host may have (0: any number).
	switch s := o.suspicion(); {
	// The run need not be kept apart from suspects. Priority orders only the runs of this class.
	case s.AtOnce == 0:
		o.rank.class, o.rank.weight = ordinary, -int32(o.dispatch.OrZero().Priority.Rank())
	// The run must be kept apart from other suspects, but has no strike yet.
	case s.Strikes == 0:
		o.rank.class = separated
	}
	if v.State.Placed() { // the lease is held or has expired
		o.lease = &leaseOwner{v.Holder, v.Offer.Key}
	}
	it.offer = o
	l.readyRuns.add(o)
}

// promised returns the claim to which the run is promised, or nil.
func (it *leaseItem) promised() *Waiter {
	if it.offer == nil {
		return nil
	}
	return it.offer.promised
}

// sleeps reports whether the run waits for a time, a message or a call. Its deadline is then on the log's clock.
func (it *leaseItem) sleeps() bool { return it.offer != nil && it.offer.dispatch.Deferred() }

// postpone is called when a run's takeover window reaches its deadline. If the window is or was paused, postpone extends it or
// parks the run, and returns true.
func (l *Lessor) postpone(it *leaseItem) bool {
	o := it.offer
	// The host has released the run with a window of 0, which normally ends it. But the agent's settings keep its runs
	// waiting, so the run is offered to claims again.
	if o != nil && o.givenUp && l.readyRuns.keepsWaiting(o.agent()) {
		o.givenUp = false
		if o.claimable() {
			l.readyRuns.enqueue(o)
		}
	}
	switch {
	// A pause helps only a run that waits for a host. This run has a host, or no claim can get it.
	case it.state == event.LeaseStateHeld, o != nil && !o.claimable():
		return false
	// A claim has picked the run. Give its command time to be applied.
	case o != nil && o.promised != nil:
		it.windowEnd = l.now + promiseTime
		return true
	}
	switch pause, window := l.pauseOf(it), ms(*it.windowMs); {
	// A whole window has passed since the pause ended, or there never was a pause.
	case pause.until+window <= l.now:
		return false
	// The pause has no known end.
	case pause.until == forever:
		l.windowPauses.park(it, pause, window)
	// The window begins again at the end of the pause.
	default:
		it.windowEnd = pause.until + window
	}
	return true
}

// pauseOf returns the pause that applies to a run's window. A pause ends at its field until, and has one of three sources: the
// settings of agents, a full concurrency limit, or a live host that claims such runs. While such a host is alive, its pause is
// chosen, because the other two can end and begin again with each free slot. Otherwise the pause with the latest end is chosen.
func (l *Lessor) pauseOf(it *leaseItem) *windowPause {
	e, o := l.readyRuns.pauseOf(it), it.offer
	if o == nil {
		return e
	}
	// A cohort has the runs that need a slot in the same concurrency limit. Its pause lasts while that limit is full.
	if o.needsSlot() {
		if cohort := l.readyRuns.cohortOf(o); cohort != nil && cohort.until > e.until {
			e = &cohort.windowPause
		}
	}
	if p := l.windowPauses.ofHosts(o); p != nil && (p.until > l.now || p.until > e.until) {
		return &p.windowPause
	}
	return e
}

// wouldPause reports whether the window of a held run would be paused if its lease expired now.
func (l *Lessor) wouldPause(it *leaseItem) bool { return l.pauseOf(it).until > l.now }

// Starts removes at most limit runs from l.sleepers whose time has come at the log time now. For each, it returns an
// [event.StartRun] verdict that the caller must propose, as for [Lessor.Due]. Until its result is known, the item is marked as
// pending, and the verdict counts in l.undecided.
func (l *Lessor) Starts(now event.Time, limit int) (due []event.Command) {
	for len(due) < limit && len(l.sleepers) > 0 && l.sleepers[0].key <= ms(int64(now)) {
		it := heap.Pop(&l.sleepers).(*leaseItem)
		it.pending = true
		due = append(due, it.command(event.KindStartRun))
	}
	l.undecided += len(due)
	return due
}

// NextStart returns the earliest time for which a run waits.
func (l *Lessor) NextStart() (event.Time, bool) {
	if len(l.sleepers) == 0 {
		return 0, false
	}
	return event.Time(l.sleepers[0].key / time.Millisecond), true
}
