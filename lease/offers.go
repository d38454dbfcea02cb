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
func (it *item) describes(v *event.LeaseView) bool {
	if it.offer == nil {
		return v.Offer.Order == 0 && it.parked == nil
	}
	return v.Offer.Order != 0 && it.offer.dispatch == v.Offer.Dispatch && it.epoch == v.Epoch && it.state == v.State && it.cancel == v.CancelRequested
}

// retract takes an item from the board before it changes to v. It returns the run's company if its host has died.
func (l *Lessor) retract(it *item, v *event.LeaseView) (company int32) {
	l.excuses.unpark(it)
	o := it.offer
	if o == nil {
		return 0
	}
	if v.State == event.LeaseStateLapsed && v.Epoch == it.epoch && !v.Ended {
		if it.state == event.LeaseStateHeld && o.company == 0 {
			l.board.holders.died(o.host())
		}
		company = o.company
	}
	l.unschedule(it) // it may be in the other queue afterwards
	l.claims.free(o)
	l.board.remove(o)
	it.offer = nil
	return company
}

// offer puts an item on the board if claims can get its run.
func (l *Lessor) offer(it *item, v *event.LeaseView, company int32) {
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
		o.lease = &tenancy{v.Holder, v.Offer.Key}
	}
	it.offer = o
	l.board.add(o)
}

// promised returns the claim for which the run is kept, or nil.
func (it *item) promised() *Waiter {
	if it.offer == nil {
		return nil
	}
	return it.offer.promised
}

// sleeps reports whether the run waits for a time, a message or a call. Its deadline is then on the log's clock.
func (it *item) sleeps() bool { return it.offer != nil && it.offer.dispatch.Deferred() }

// postpone is called when a run's window seems over. It reports whether the window is not, because it has or had an excuse.
func (l *Lessor) postpone(it *item) bool {
	o := it.offer
	if o != nil && o.givenUp && l.board.keepsWaiting(o.agent()) {
		if o.givenUp = false; o.claimable() {
			l.board.file(o)
		}
	}
	switch {
	case it.state == event.LeaseStateHeld, o != nil && !o.claimable():
		return false
	case o != nil && o.promised != nil:
		it.windowEnd = l.now + promiseTime
		return true
	}
	switch e, window := l.excuseOf(it), ms(*it.windowMs); {
	case e.until+window <= l.now:
		return false
	case e.until == forever:
		l.excuses.park(it, e, window)
	default:
		it.windowEnd = e.until + window
	}
	return true
}

// excuseOf returns the excuse of a live host, or else the one that a run has longest. The others can end and begin again with
// each place that gets free.
func (l *Lessor) excuseOf(it *item) *excuse {
	e, o := l.board.excuseOf(it), it.offer
	if o == nil {
		return e
	}
	if o.needsPlace() {
		if cohort := l.board.cohortOf(o); cohort != nil && cohort.until > e.until {
			e = &cohort.excuse
		}
	}
	if p := l.excuses.ofHosts(o); p != nil && (p.until > l.now || p.until > e.until) {
		return &p.excuse
	}
	return e
}

// awaited reports whether a held run would have an excuse if its lease expired now.
func (l *Lessor) awaited(it *item) bool { return l.excuseOf(it).until > l.now }

// Starts returns at most limit [event.StartRun] verdicts that are due at that log time, like [Lessor.Due].
func (l *Lessor) Starts(now event.Time, limit int) (due []event.Command) {
	for len(due) < limit && len(l.sleepers) > 0 && l.sleepers[0].key <= ms(int64(now)) {
		it := heap.Pop(&l.sleepers).(*item)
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
