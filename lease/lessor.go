package lease

import (
	"container/heap"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
)

// This file has the leader's table of leases. It uses these terms:
//
//   - The (takeover) window is how long a run can be without a live lease before the cluster ends it. A window is paused
//     while the run has a good reason to wait, for example because its host is alive but busy.
//   - The Lessor has its own clock. It counts only time in which the leader could have received renewals, so that no lease
//     expires because of an outage of the cluster.
//   - A verdict is a command that the leader proposes when a time is over, for example to let a lease expire.
//   - A view ([event.LeaseView]) is what the state machine reports about a run or lock. It is Judged if it can need a verdict.
//   - An item is the Lessor's entry for such a run or lock.
//   - A claim is a host's request for work, and an offer is a run's entry among the runs that claims can get.
//   - A host gives a run back if it cannot continue it. The run fails when no other host is left for it.

// minTimeAfterElection is the minimum time of every lease and window after a change of leader. The holders must first find
// the new leader before they can renew.
const minTimeAfterElection = 2 * time.Second

// ErrJudged is the error of a renewal while a verdict about the lease has no result yet. Try again when the
// result is known.
var ErrJudged = errors.New("the cluster is just deciding about this lease")

// Lessor keeps the leases during one leader term. Its methods never block. It is not safe for concurrent use.
type Lessor struct {
	now             time.Duration // only grows, and only by time in which renewals could arrive; see Advance
	ahead           time.Duration // time that has passed since Advance and is not counted yet
	items           map[name]*leaseItem
	deadlines       deadlineHeap
	sleepers        deadlineHeap     // the runs that wait for a time; their keys are log times
	givenBackChecks []givenBackCheck // of the ready runs that were given back, the earliest first
	undecided       int              // verdicts without a result

	readyRuns    *readyRuns
	windowPauses *windowPauses
	claims       *Claims
}

// name identifies a run or a lock.
type name struct {
	id   event.RunID
	lock bool
}

// New returns an empty Lessor. Call Restart before using it.
func New() *Lessor {
	l := new(Lessor)
	l.Restart(nil)
	return l
}

// Restart starts a leader term. views has all runs and locks that can need a verdict, and the settings of agents.
// Each run and lock gets its full time from now on, at least two seconds, because the new leader does not know how much time
// has already passed. The claims of the last term are forgotten.
func (l *Lessor) Restart(views []event.LeaseView) {
	*l = Lessor{now: l.now, items: make(map[name]*leaseItem, len(views)), windowPauses: newWindowPauses(l.start)}
	l.readyRuns = newReadyRuns(l.windowPauses)
	l.claims = newClaims(l.readyRuns, l.windowPauses)
	for i := range views {
		v := &views[i]
		if v.Agents != nil {
			l.readyRuns.configure(v.Agents, v.Level)
		}
		if !v.Judged() {
			continue
		}
		it := newItem(v, l.start(), minTimeAfterElection)
		l.items[it.name] = it
		l.offer(it, v, 0) // 0: its host is not known to have died
		// If the run was given back, the other hosts get this much time to find the new leader before it can fail.
		l.watchGivenBack(it.offer, max(ms(it.leaseMs), minTimeAfterElection))
		l.schedule(it)
	}
}

// Advance moves the time forward by elapsed, the time since the last Advance or Restart. sound must be true
// only if the leader could have received and confirmed every renewal during this time. Otherwise the time is
// not counted.
func (l *Lessor) Advance(elapsed time.Duration, sound bool) {
	l.ahead = 0
	if sound && elapsed > 0 {
		l.now += elapsed
	}
	// Resume the windows whose pauses have ended, and free the picked runs that their claims have not acquired in time. Find the
	// agents that may exceed their concurrency to end a deadlock. Then give the ready runs to the waiting claims.
	l.windowPauses.expire(l.now, l.schedule)
	l.claims.expire(l.now)
	l.readyRuns.breakDeadlock()
	l.claims.assign()
}

// Passed tells the Lessor how much time has passed since the last Advance or Restart. This time is not counted
// yet, so leases that start now start after it.
func (l *Lessor) Passed(d time.Duration) { l.ahead = max(d, 0) }

// start returns the start time of a lease that begins now.
func (l *Lessor) start() time.Duration { return l.now + l.ahead }

// Changed applies changes from the log, in their order. If a run has changed several times, its last view is
// enough.
func (l *Lessor) Changed(views []event.LeaseView) {
	for i := range views {
		l.change(&views[i])
	}
	if len(l.readyRuns.dirtyAgents) > 0 {
		l.claims.assign()
	}
}

// change applies the new view of one run or lock, or new settings of agents.
func (l *Lessor) change(v *event.LeaseView) {
	n := name{v.Run, v.Lock}
	it := l.items[n]
	switch {
	case v.Agents != nil:
		l.readyRuns.configure(v.Agents, v.Level)
		return
	// Nothing is left to watch, for example because the run has ended.
	case !v.Judged() && it != nil:
		l.retract(it, v)
		l.unschedule(it)
		delete(l.items, n)
		return
	case !v.Judged():
		return
	case it == nil:
		it = newItem(v, l.start(), 0) // 0: no minimum time, which only a change of leader needs
		l.items[n] = it
		l.claims.recordHost(it, v, nil)
		// The zeros: no host of the run is known to have died, and a run that was given back gets no grace period.
		l.offer(it, v, 0)
		l.watchGivenBack(it.offer, 0)
	// The usual case, such as an append: nothing has changed that matters to claims.
	case it.describes(v):
		it.change(v, l.start())
	default:
		// The change matters to claims. Take the run's offer out with its old state, and add a new one with the new state.
		// pickedBy is the waiting claim to which the run was promised, or nil.
		slept, pickedBy := it.sleeps(), it.promised()
		// If the run's host has died, company is the number of runs that could have caused that death. Otherwise it is 0.
		company := l.retract(it, v)
		if v.Epoch != it.epoch {
			l.claims.recordHost(it, v, pickedBy)
		}
		it.change(v, l.start())
		// The run needed no host while it slept, so its takeover window starts again now.
		if slept && it.windowMs != nil {
			it.windowEnd = l.start() + ms(*it.windowMs)
		}
		l.offer(it, v, company)
		l.watchGivenBack(it.offer, 0)
	}
	if v.Renewed {
		l.readyRuns.recordAlive(it, l.start())
	}
	l.schedule(it)
}

// Renewal is the result of a renewal.
type Renewal struct {
	// Left is the remaining time of the lease.
	Left time.Duration
	// CancelRequested is true if the holder should end the run.
	CancelRequested bool
	// Write means that the renewal is valid only when a [event.ReviveLease] has been applied. This is necessary
	// if the lease had expired, or if it is longer than the log says. A new leader would not know this.
	Write bool
}

// Renew extends a run's lease to leaseMs from now. 0 means the duration in the log. The errors are:
//
//   - [event.ErrRunNotFound]: the run has ended, never had a lease, or does not exist;
//   - *[event.Fenced]: the run is at another epoch, or the lease was released;
//   - [ErrJudged].
func (l *Lessor) Renew(run event.RunID, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	return l.renew(name{id: run}, epoch, leaseMs)
}

// RenewLock is Renew for a lock. An expired lock cannot be renewed.
func (l *Lessor) RenewLock(lock event.LockName, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	return l.renew(name{event.RunID(lock), true}, epoch, leaseMs)
}

func (l *Lessor) renew(n name, epoch event.Epoch, leaseMs int64) (Renewal, error) {
	it := l.items[n]
	switch {
	case it == nil:
		return Renewal{}, event.ErrRunNotFound
	case it.epoch != epoch || !it.renewable():
		return Renewal{}, &event.Fenced{Epoch: epoch, CurrentEpoch: it.epoch}
	case it.pending:
		return Renewal{}, ErrJudged
	}
	left := it.renew(leaseMs, l.start())
	l.readyRuns.recordAlive(it, l.start())
	l.schedule(it)
	return Renewal{
		Left: left, CancelRequested: it.cancelRequested,
		Write: it.state != event.LeaseStateHeld || leaseMs > it.leaseMs,
	}, nil
}

// Heard records that the holder of an epoch is alive, although its request could not be carried out. The lease,
// or the window of an expired lease, then lasts for at least one more lease time.
func (l *Lessor) Heard(run event.RunID, epoch event.Epoch) {
	if it := l.items[name{id: run}]; it != nil && it.epoch == epoch && it.renewable() {
		it.extend(l.start())
	}
}

// Remaining returns the remaining time of the run's lease. false means that the run has no live lease.
func (l *Lessor) Remaining(run event.RunID) (time.Duration, bool) {
	it := l.items[name{id: run}]
	if it == nil || it.state != event.LeaseStateHeld {
		return 0, false
	}
	return max(it.leaseEnd-l.start(), 0), true
}

// RemainingLock is Remaining for a lock.
func (l *Lessor) RemainingLock(lock event.LockName) (time.Duration, bool) {
	it := l.items[name{event.RunID(lock), true}]
	if it == nil || it.state != event.LeaseStateHeld {
		return 0, false
	}
	return max(it.leaseEnd-l.start(), 0), true
}

// Due returns at most limit verdicts that are due now, earliest first: [event.LapseLease], [event.ExpireRun],
// [event.EnforceCancel] and [event.LapseLock], and then [event.FailGivenBack]. The caller must set the field MaxBytes in those
// that have it. A verdict is not returned again before Answered is called for it.
func (l *Lessor) Due(limit int) []event.Command { return l.due(limit, l.now) }

// DueAnyway is like Due, but returns only verdicts that need no counted time: cancels of runs without a holder. These have the
// deadline 0.
func (l *Lessor) DueAnyway(limit int) []event.Command { return l.due(limit, 0) }

// due returns verdicts whose time is not after now.
func (l *Lessor) due(limit int, now time.Duration) []event.Command {
	var due []event.Command
	for len(due) < limit && len(l.deadlines) > 0 && l.deadlines[0].key <= now {
		it := l.deadlines[0]
		verdict, at, ok := it.nextVerdict()
		at = max(at, it.notBefore)
		switch {
		case !ok:
			heap.Pop(&l.deadlines)
		case at > now: // the lease was renewed after it was queued
			it.key = at
			heap.Fix(&l.deadlines, 0)
		// The next two cases have no body: their calls put the verdict off, and the loop then looks at the heap again. postpone does
		// so for a window that is or was paused, or whose run a claim has picked. deferExpiry lets the lease end after those of runs
		// that are more likely to have crashed the same host.
		case verdict == event.KindExpireRun && l.postpone(it):
		case verdict == event.KindLapseLease && l.readyRuns.holders.deferExpiry(it):
		default:
			// A held run with a takeover window of 0 normally ends as soon as its lease expires. But if its window would be
			// paused, for example because a host for it is alive, only the lease expires, and the run can be taken over.
			if verdict == event.KindExpireRun && it.state == event.LeaseStateHeld && l.wouldPause(it) {
				verdict = event.KindLapseLease
			}
			heap.Pop(&l.deadlines)
			it.pending = true
			due = append(due, it.command(verdict))
		}
	}
	due = l.dueGivenBack(due, limit, now)
	l.undecided += len(due)
	return due
}

// Answered says that a verdict has been applied or has failed. Call Changed with its changes first. If nothing
// has changed, the verdict is due again after the given time.
func (l *Lessor) Answered(verdict event.Command, again time.Duration) {
	l.undecided = max(0, l.undecided-1)
	it := l.items[nameOf(verdict)]
	if it == nil || !it.pending {
		return
	}
	it.pending = false
	// leaseItem.change sets it.changed if a new view arrives while the verdict is pending.
	if !it.changed {
		it.notBefore = l.now + again
	}
	it.changed = false
	l.schedule(it)
}

// Idle reports whether time has no effect until something changes, except for [Lessor.NextStart].
func (l *Lessor) Idle() bool {
	return len(l.deadlines) == 0 && len(l.givenBackChecks) == 0 && l.undecided == 0 && len(l.windowPauses.ending) == 0 && len(l.claims.withPicks) == 0
}

// Len returns how many runs and locks are known.
func (l *Lessor) Len() int { return len(l.items) }

// Pending reports whether a verdict about the run has no result yet.
func (l *Lessor) Pending(run event.RunID) bool {
	it := l.items[name{id: run}]
	return it != nil && it.pending
}

// Expiring is a run with a live lease that ends soon.
type Expiring struct {
	Run   event.RunID
	Epoch event.Epoch
	Left  time.Duration
}

// Expiring returns the runs whose live leases end within the given time, in no particular order.
func (l *Lessor) Expiring(within time.Duration) []Expiring {
	var soon []Expiring
	for n, it := range l.items {
		if n.lock || it.leaseEnd > l.start()+within {
			continue
		}
		if left, ok := l.Remaining(n.id); ok && left <= within {
			soon = append(soon, Expiring{n.id, it.epoch, left})
		}
	}
	return soon
}
