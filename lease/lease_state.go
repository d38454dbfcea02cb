package lease

import (
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// leaseItem is the lease of one run or lock, with its deadlines. All times are on the Lessor's clock. "Window" means the
// takeover window: how long the run can be without a live lease before the cluster ends it. A lock is a named lease without a
// run. When a deadline has passed, the Lessor proposes a verdict, such as the command to expire the lease.
//
// The embedded name has the id of the run or lock, and the flag lock.
type leaseItem struct {
	name
	epoch           event.Epoch
	tail            event.Offset
	leaseMs         int64 // as in the log
	state           event.LeaseState
	windowMs        *int64       // nil: the run waits for a host for ever
	cancelRequested bool         // somebody has requested the cancel of the run
	cancelWithinMs  int64        // how long the holder then has to end the run
	offer           *offer       // the run as it is offered to the claims of hosts. nil: no claim can get it
	parked          *windowPause // if set, the window does not count until this pause ends, for example while a limit is full

	// These fields serve the search for runs that crash their hosts (crash_loop.go). A suspect keeps other suspects off its host
	// for a time, its probe. It has passed the probe if the host is still alive then.
	since      time.Duration // when the epoch began
	probed     bool          // it has passed its probe in this epoch
	tenantHost bool          // the host of this epoch serves only the run's tenant: see [hostID]
	deferred   bool          // [holders.deferExpiry], which lets other suspects expire first, has run since the last renewal

	leaseEnd  time.Duration // valid while the lease is held
	windowEnd time.Duration // valid while the lease is not held and windowMs is not nil
	cancelEnd time.Duration // valid while cancelRequested is set

	// pending: [Lessor.Due] has returned a verdict, and its result is not known yet. changed: the item has changed since then.
	pending, changed bool
	notBefore        time.Duration // earliest time of the next verdict
	key              time.Duration // sort key in the heap; never later than the next deadline
	index            int           // index in the heap; -1: not in the heap
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// newItem returns an item whose lease, window and time for a cancel start at now. Each lasts at least minTime. A new leader sets
// minTime, because the holders must first find that leader before they can renew.
func newItem(v *event.LeaseView, now, minTime time.Duration) *leaseItem {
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

func (it *leaseItem) set(v *event.LeaseView) {
	it.epoch, it.tail, it.leaseMs, it.state, it.windowMs = v.Epoch, v.Tail, v.LeaseMs, v.State, v.TakeoverMs
	it.cancelRequested, it.cancelWithinMs = v.CancelRequested, v.CancelWithinMs
}

// change applies a new view of the item.
func (it *leaseItem) change(v *event.LeaseView, now time.Duration) {
	was := *it
	it.set(v)
	// If a verdict is pending, it is now based on an old view. And the next verdict need not wait any longer.
	it.changed, it.notBefore = it.pending, 0
	if it.epoch != was.epoch {
		it.since, it.probed = now, false
	}
	// A new epoch, state or duration restarts the lease or the window. A renewal that the view reports can only extend the
	// lease.
	held := it.state == event.LeaseStateHeld
	fresh := it.epoch != was.epoch || it.state != was.state
	switch {
	case held && (fresh || it.leaseMs != was.leaseMs):
		it.leaseEnd = now + ms(it.leaseMs)
	case held && v.Renewed:
		it.leaseEnd = max(it.leaseEnd, now+ms(it.leaseMs))
	case !held && it.restartsWindow(&was, fresh):
		it.windowEnd = now + ms(*it.windowMs)
	}
	if it.cancelRequested && (!was.cancelRequested || it.cancelWithinMs != was.cancelWithinMs) {
		it.cancelEnd = now + ms(it.cancelWithinMs)
	}
}

// restartsWindow reports whether the item has a window that begins now. fresh says that its epoch or state has changed.
func (it *leaseItem) restartsWindow(was *leaseItem, fresh bool) bool {
	if it.windowMs == nil {
		return false
	}
	return fresh || was.windowMs == nil || *was.windowMs != *it.windowMs
}

// renewable reports whether the holder of the current epoch may renew. It may if it holds the lease or if the
// lease has expired, but not if it has released the lease.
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

// nextVerdict returns the next verdict and its time. false means that no verdict will come unless the item changes.
func (it *leaseItem) nextVerdict() (verdict event.Kind, at time.Duration, ok bool) {
	held := it.state == event.LeaseStateHeld
	switch {
	case it.pending, it.parked != nil:
		return 0, 0, false
	// The run waits for a time, a message or a call. If the wait has an end (Until, in the log's time), the run starts then.
	case it.sleeps():
		return event.KindStartRun, ms(int64(it.offer.dispatch.Await.Until)), it.offer.dispatch.Await.Until != 0
	case it.lock:
		return event.KindLapseLock, it.leaseEnd, held
	case it.cancelRequested && held:
		return event.KindEnforceCancel, min(it.leaseEnd, it.cancelEnd), true
	case it.cancelRequested: // no holder can end the run, so the verdict is due at once (time 0)
		return event.KindEnforceCancel, 0, true
	// With a window of 0, nobody gets time to take over, so the run ends together with its lease.
	case held && it.windowMs != nil && *it.windowMs == 0:
		return event.KindExpireRun, it.leaseEnd, true
	case held:
		return event.KindLapseLease, it.leaseEnd, true
	// Without a window, the run waits for a host for ever.
	case it.windowMs == nil:
		return 0, 0, false
	}
	return event.KindExpireRun, it.windowEnd, true
}

// command returns the verdict as a command, with the epoch and tail that it is based on. All kinds come from nextVerdict, except
// FailGivenBack: the Lessor proposes that if hosts have given a run back, and no other host is left for it.
func (it *leaseItem) command(verdict event.Kind) event.Command {
	switch verdict {
	case event.KindLapseLock:
		return event.LapseLock{Name: event.LockName(it.id), Epoch: it.epoch}
	case event.KindLapseLease:
		return event.LapseLease{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindEnforceCancel:
		return event.EnforceCancel{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindExpireRun:
		return event.ExpireRun{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindFailGivenBack:
		return event.FailGivenBack{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindStartRun:
		return event.StartRun{Run: it.id}
	}
	panic(fmt.Sprintf("lease: kind %d is not a verdict", verdict))
}

// nameOf returns the run or lock of a verdict.
func nameOf(verdict event.Command) name {
	switch c := verdict.(type) {
	case event.LapseLock:
		return name{event.RunID(c.Name), true}
	case event.LapseLease:
		return name{id: c.Run}
	case event.EnforceCancel:
		return name{id: c.Run}
	case event.ExpireRun:
		return name{id: c.Run}
	case event.FailGivenBack:
		return name{id: c.Run}
	case event.StartRun:
		return name{id: c.Run}
	}
	panic(fmt.Sprintf("lease: %T is not a verdict", verdict))
}
