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
		return v.Offer.Order == 0
	}
	return v.Offer.Order != 0 && it.offer.dispatch == v.Offer.Dispatch && it.epoch == v.Epoch && it.state == v.State && it.cancel == v.CancelRequested
}

// retract takes an item from the board before it changes to v. It returns the run's company if its host has died.
func (l *Lessor) retract(it *item, v *event.LeaseView) (company int32) {
	o := it.offer
	if o == nil {
		return 0
	}
	if v.State == event.LeaseStateLapsed && v.Epoch == it.epoch && !v.Ended {
		if it.state == event.LeaseStateHeld && o.company == 0 {
			l.board.holders.died(o.lease.holder)
		}
		company = o.company
	}
	l.unschedule(it) // it may be in the other queue afterwards
	l.claims.free(o)
	l.board.remove(o)
	it.offer = nil
	return company
}

// notSeparated puts a run behind the suspects that are being separated. Otherwise an older run that crashes its host after
// each step would always come first. It is no suspect by then, so its crashes would count against the others.
const notSeparated = 1 << 63

// noStrike puts a suspect behind those against which a death has counted. They need only one more probe each, or end soon.
const noStrike = 1 << 62

// offer puts an item on the board if claims can get its run.
func (l *Lessor) offer(it *item, v *event.LeaseView, company int32) {
	if v.Offer.Order == 0 {
		return
	}
	o := &offer{item: it, dispatch: v.Offer.Dispatch, since: v.Offer.Since, company: company}
	o.node = node{name: string(v.Offer.Thread), order: v.Offer.Order, offer: o}
	switch s := o.suspicion(); {
	case s.AtOnce == 0:
		o.order |= notSeparated
	case s.Strikes == 0:
		o.order |= noStrike
	}
	if v.State.Placed() {
		o.lease = &tenancy{v.Holder, v.Offer.Key}
	}
	it.offer = o
	l.board.add(o)
}

// sleeps reports whether the run waits for a time, a message or a call. Its deadline is then on the log's clock.
func (it *item) sleeps() bool { return it.offer != nil && it.offer.dispatch.Deferred() }

// postpone is called when a run's window seems over. It reports whether the window is not, because a host is or was
// alive, or because its limit is or was full.
func (l *Lessor) postpone(it *item) bool {
	o := it.offer
	if o == nil || !o.claimable() {
		return false
	}
	if o.promised != nil {
		it.windowEnd = l.now + promiseTime
		return true
	}
	e := l.excuses.ofHosts(o)
	if o.needsPlace() {
		if cohort := &l.board.cohortOf(o).excuse; e == nil || e.until <= l.now && cohort.until > e.until {
			e = cohort
		}
	}
	switch window := ms(*it.windowMs); {
	case e == nil || e.until+window <= l.now:
		return false
	case e.until == forever:
		l.excuses.park(o, e, window)
	default:
		it.windowEnd = e.until + window
	}
	return true
}

// awaited reports whether a host that claims the run is alive.
func (l *Lessor) awaited(it *item) bool {
	if it.offer == nil {
		return false
	}
	e := l.excuses.ofHosts(it.offer)
	return e != nil && e.until > l.now
}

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
