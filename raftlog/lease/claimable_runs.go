package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/slots"
)

// A claim is a host's request for runs. This file makes an offer for each run that claims can get, now or after its present host.
// When the state machine reports a change that matters to claims, such as an expired lease, the Lessor retracts the run's offer and
// makes a new one. Such a report is a view, and its Offer.Order is 0 if no claim can get the run.
//
// An offer also carries the run's "company" from one view to the next. If the run's host has died, that is the number of runs
// on the host that could have crashed it. With it, the cluster narrows down the guilty run (crash_loop.go).

// offer is a run that claims can get, now or after its present host.
type offer struct {
	node                       // its entry in the trees that claims search. The name is the run's thread
	item     *leaseItem        // the state and the deadlines of its lease
	dispatch *command.Dispatch // its agent, its limit, and all else that decides which host gets it, and when
	since    event.Time        // the time of the run's last change
	lease    *leaseOwner       // while its lease is held or has expired

	enqueued bool        // it is in a tree
	company  int32       // noDeath while its host is not known to have died. companyUnknown if the number is not known
	promised *Waiter     // the claim for which it was picked, until that claim is applied
	counted  slots.State // how it counts in the slots of its agent
	givenUp  bool        // its host has released it with a takeover window of 0, which asks the cluster to end it
}

// leaseOwner says who has a run, or has had it last.
type leaseOwner struct {
	holder event.HolderID
	key    event.IdempotencyKey
}

func (o *offer) agent() event.AgentName { return o.dispatch.OrZero().Agent }

func (o *offer) thread() event.ThreadID { return event.ThreadID(o.name) }

func (o *offer) run() slots.Run { return slots.RunOf(o.thread(), o.dispatch, o.item.state) }

// claimable reports whether the run is ready, provided that its limit and its agent have a free slot.
// Deferred says that the run waits for its turn in its thread, or for a time, a message or a call.
func (o *offer) claimable() bool {
	return o.item.state != event.LeaseStateHeld && !o.item.cancelRequested && !o.dispatch.Deferred() && !o.givenUp
}

// sleeps reports whether the run waits for a time, a message or a call. Its deadline is then on the log's clock.
func (it *leaseItem) sleeps() bool { return it.offer != nil && it.offer.dispatch.Deferred() }

// promised returns the claim to which the run is promised, or nil.
func (it *leaseItem) promised() *Waiter {
	if it.offer == nil {
		return nil
	}
	return it.offer.promised
}

// Claims returns the claims of this leader term.
func (l *Lessor) Claims() *Claims { return l.claims }

// offerMatches reports whether the view changes nothing that matters to claims.
func (it *leaseItem) offerMatches(v *command.LeaseView) bool {
	if it.offer == nil {
		return v.Offer.Order == 0 && it.parked == nil
	}
	return v.Offer.Order != 0 && it.offer.dispatch == v.Offer.Dispatch &&
		it.epoch == v.Epoch && it.state == v.State && it.cancelRequested == v.CancelRequested
}

// retract removes an item's offer, before the item changes to v. It returns the company for the next offer.
func (l *Lessor) retract(it *leaseItem, v *command.LeaseView) (company int32) {
	// If the run waits for the end of a pause of its takeover window (it.parked), it no longer does.
	l.windowPauses.unpark(it)
	o := it.offer
	if o == nil {
		return noDeath
	}
	company = noDeath
	hostHasDied := v.State == event.LeaseStateLapsed && v.Epoch == it.epoch && !v.Ended
	if hostHasDied {
		if it.state == event.LeaseStateHeld && o.company == noDeath {
			l.readyRuns.holders.recordDeath(o.host()) // sets the company of all runs of the host, also o.company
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

// offer makes an item's offer, if claims can get its run.
func (l *Lessor) offer(it *leaseItem, v *command.LeaseView, company int32) {
	if v.Offer.Order == 0 {
		return
	}
	o := &offer{item: it, dispatch: v.Offer.Dispatch, since: v.Offer.Since, company: company}
	// A node covers the threads from name to last. That of an offer has only one thread.
	o.node = node{name: string(v.Offer.Thread), last: string(v.Offer.Thread), rank: o.rankAt(v.Offer.Order), of: o}
	o.givenUp = it.state == event.LeaseStateReleased && it.windowMs != nil && *it.windowMs == 0
	if v.State.HasSlot() { // the lease is held or has expired
		o.lease = &leaseOwner{v.Holder, v.Offer.Key}
	}
	it.offer = o
	l.readyRuns.add(o)
}

// rankAt returns the run's position in the order in which claims get runs. order is its position by age. The runs that may have
// crashed their hosts, and must be kept apart, come first. Priority orders only the others.
func (o *offer) rankAt(order uint64) rank {
	s := o.suspicion()
	// AtOnce is how many suspects the run's host may have. 0 means any number.
	mustBeKeptApart := s.AtOnce != 0
	switch {
	case !mustBeKeptApart:
		return rank{class: ordinary, weight: -int32(o.dispatch.OrZero().Priority.Rank()), order: order}
	case s.Strikes == 0: // no death has counted against this run yet
		return rank{class: separated, order: order}
	}
	return rank{class: struck, order: order}
}
