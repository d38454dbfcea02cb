package lease

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// leaseItem is the lease of one run or lock, with its deadlines. All times are on the Lessor's clock.
//
// Say a host acquires a run at 0 s, with a lease of 10 s and a takeover window of 60 s. leaseEnd is 10 s, and a renewal at 4 s moves
// it to 14 s. If the lease then expires, windowEnd is 74 s: without a new host by then, the cluster ends the run.
type leaseItem struct {
	name // of the run or lock

	// These fields are copies from the log.
	epoch           event.Epoch
	tail            event.Offset
	leaseMs         int64
	state           event.LeaseState
	windowMs        *int64 // nil: the run waits for a host for ever
	cancelRequested bool   // somebody has requested the cancel of the run
	cancelWithinMs  int64  // how long the holder then has to end the run

	leaseEnd  time.Duration // valid while the lease is held
	windowEnd time.Duration // valid while the lease is not held and windowMs is not nil
	cancelEnd time.Duration // valid while cancelRequested is set
	// standbyEnd is the time until which a host waits for this lease: see [Lessor.StandBy].
	standbyEnd time.Duration

	offer  *offer       // the run as it is offered to the claims of hosts. nil: no claim can get it
	parked *windowPause // the pause whose end the window waits for, or nil

	// For the search for runs that crash their hosts (crash_probe.go).
	since      time.Duration // when the epoch began
	probed     bool          // the host of this epoch has survived the run's probe
	tenantHost bool          // the host of this epoch serves only the run's tenant: see [hostID]
	deferred   bool          // [holders.deferExpiry] has had its one chance since the last renewal

	// If a verdict leaves the item unchanged, notBefore delays the next one. changedWhilePending shows that it has changed.
	pending             bool // [Lessor.Due] has returned a verdict, and its result is not known yet
	changedWhilePending bool
	notBefore           time.Duration // earliest time of the next verdict
	key                 time.Duration // sort key in the heap; never later than the next deadline
	index               int           // index in the heap; -1: not in the heap
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// newItem returns an item whose lease, window and time for a cancel start at now. Each lasts at least minTime. A new leader sets
// minTime, because the holders must first find that leader before they can renew.
func newItem(v *command.LeaseView, now, minTime time.Duration) *leaseItem {
	it := &leaseItem{name: name{v.Run, v.Lock}, since: now, index: -1}
	it.set(v)
	it.leaseEnd = now + max(ms(it.leaseMs), minTime)
	if it.windowMs != nil {
		it.windowEnd = now + max(ms(*it.windowMs), minTime)
	}
	if it.cancelRequested {
		it.cancelEnd = now + max(ms(it.cancelWithinMs), minTime)
	}
	return it
}

func (it *leaseItem) set(v *command.LeaseView) {
	it.epoch, it.tail, it.leaseMs, it.state, it.windowMs = v.Epoch, v.Tail, v.LeaseMs, v.State, v.TakeoverMs
	it.cancelRequested, it.cancelWithinMs = v.CancelRequested, v.CancelWithinMs
}

// change applies a new view, which is what the state machine reports about the run or lock after a change.
func (it *leaseItem) change(v *command.LeaseView, now time.Duration) {
	was := *it
	it.set(v)
	it.changedWhilePending = it.pending
	it.notBefore = 0
	if it.epoch != was.epoch {
		it.since, it.probed = now, false
	}
	// A new epoch, state or duration restarts the lease or the window. A renewal that the view reports can only extend the
	// lease.
	held := it.state == event.LeaseStateHeld
	isNewPhase := it.epoch != was.epoch || it.state != was.state
	switch {
	case held && (isNewPhase || it.leaseMs != was.leaseMs):
		it.leaseEnd = now + ms(it.leaseMs)
	case held && v.Renewed:
		it.leaseEnd = max(it.leaseEnd, now+ms(it.leaseMs))
	case !held && it.windowMs != nil && (isNewPhase || was.windowMs == nil || *was.windowMs != *it.windowMs):
		it.windowEnd = now + ms(*it.windowMs)
	}
	if it.cancelRequested && (!was.cancelRequested || it.cancelWithinMs != was.cancelWithinMs) {
		it.cancelEnd = now + ms(it.cancelWithinMs)
	}
}

// renewable reports whether the holder of the current epoch may renew. It may if it holds the lease, or if the lease of a run has
// expired, but not if it has released the lease.
func (it *leaseItem) renewable() bool {
	return it.state == event.LeaseStateHeld || (it.state == event.LeaseStateLapsed && !it.lock)
}

// renew extends the lease by leaseMs from now, or by its own duration if leaseMs is 0. It returns the duration used.
//
// An expired lease stays expired until the log says otherwise. Until then the takeover window is extended to the time at which
// the renewed lease would end.
func (it *leaseItem) renew(leaseMs int64, now time.Duration) time.Duration {
	duration := ms(leaseMs)
	if leaseMs == 0 {
		duration = ms(it.leaseMs)
	}
	if it.state == event.LeaseStateHeld {
		it.leaseEnd = now + duration
	} else {
		it.windowEnd = max(it.windowEnd, now+duration)
	}
	return duration
}

// extend extends the lease, or the window, to at least one full lease time from now.
func (it *leaseItem) extend(now time.Duration) {
	end := &it.leaseEnd
	if it.state != event.LeaseStateHeld {
		end = &it.windowEnd
	}
	*end = max(*end, now+ms(it.leaseMs))
}
