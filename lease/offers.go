package lease

import (
	"container/heap"
	"time"

	"github.com/runlog/runlog/event"
)

// How the Lessor treats runs that claims can get.

// Claims returns the claims of this tenure.
func (l *Lessor) Claims() *Claims { return l.claims }

// describes reports whether the offer of an item is still right. Most views come from appends, and change nothing.
func (it *leaseItem) describes(v *event.LeaseView) bool {
	if it.offer == nil {
		return v.Offer.Order == 0 && it.parked == nil
	}
	return v.Offer.Order != 0 && it.offer.dispatch == v.Offer.Dispatch && it.epoch == v.Epoch && it.state == v.State && it.cancel == v.CancelRequested
}

// retract takes an item from the board before it changes to v. It returns the run's company if its host has died.
func (l *Lessor) retract(it *leaseItem, v *event.LeaseView) (company int32) {
	l.windowPauses.unpark(it)
	o := it.offer
	if o == nil {
		return 0
	}
	if v.State == event.LeaseStateLapsed && v.Epoch == it.epoch && !v.Ended {
		if it.state == event.LeaseStateHeld && o.company == 0 {
			l.readyRuns.holders.recordDeath(o.host())
		}
		company = o.company
	}
	l.unschedule(it) // it may be in the other queue afterwards
	l.claims.endPromise(o)
	l.readyRuns.remove(o)
	it.offer = nil
	return company
}

// offer puts an item on the board if claims can get its run.
func (l *Lessor) offer(it *leaseItem, v *event.LeaseView, company int32) {
	if v.Offer.Order == 0 {
		return
	}
	o := &offer{item: it, dispatch: v.Offer.Dispatch, since: v.Offer.Since, company: company}
	o.node = node{name: string(v.Offer.Thread), last: string(v.Offer.Thread), rank: rank{order: v.Offer.Order}, of: o}
	o.givenUp = it.state == event.LeaseStateReleased && it.windowMs != nil && *it.windowMs == 0
	switch s := o.suspicion(); {
	case s.AtOnce == 0:
		o.rank.class, o.rank.weight = ordinary, -int32(o.dispatch.OrZero().Priority.Rank())
	case s.Strikes == 0:
		o.rank.class = separated
	}
	if v.State.Placed() {
		o.lease = &leaseOwner{v.Holder, v.Offer.Key}
	}
	it.offer = o
	l.readyRuns.add(o)
}

// promised returns the claim for which the run is kept, or nil.
func (it *leaseItem) promised() *Waiter {
	if it.offer == nil {
		return nil
	}
	return it.offer.promised
}

// sleeps reports whether the run waits for a time, a message or a call. Its deadline is then on the log's clock.
func (it *leaseItem) sleeps() bool { return it.offer != nil && it.offer.dispatch.Deferred() }

// postpone is called when a run's window seems over. It reports whether the window is not, because it has or had an excuse.
func (l *Lessor) postpone(it *leaseItem) bool {
	o := it.offer
	if o != nil && o.givenUp && l.readyRuns.keepsWaiting(o.agent()) {
		if o.givenUp = false; o.claimable() {
			l.readyRuns.enqueue(o)
		}
	}
	switch {
	case it.state == event.LeaseStateHeld, o != nil && !o.claimable():
		return false
	case o != nil && o.promised != nil:
		it.windowEnd = l.now + promiseTime
		return true
	}
	switch e, window := l.pauseOf(it), ms(*it.windowMs); {
	case e.until+window <= l.now:
		return false
	case e.until == forever:
		l.windowPauses.park(it, e, window)
	default:
		it.windowEnd = e.until + window
	}
	return true
}

// pauseOf returns the excuse of a live host, or else the one that a run has longest. The others can end and begin again with
// each place that gets free.
func (l *Lessor) pauseOf(it *leaseItem) *windowPause {
	e, o := l.readyRuns.pauseOf(it), it.offer
	if o == nil {
		return e
	}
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

// wouldPause reports whether a held run would have an excuse if its lease expired now.
func (l *Lessor) wouldPause(it *leaseItem) bool { return l.pauseOf(it).until > l.now }

// Starts returns at most limit [event.StartRun] verdicts that are due at that log time, like [Lessor.Due].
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
