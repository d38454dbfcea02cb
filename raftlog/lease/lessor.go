package lease

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file has the leader's table of leases, and keeps it equal to the log. Say a host acquires a run with a lease of 10 s and a
// takeover window of 60 s, and then dies:
//
//  1. The state machine reports the run's new state, a view. [Lessor.Changed] adds an item for the run.
//  2. No renewal comes (renewals.go). After 10 s, the Lessor returns the verdict that the lease has expired (due_verdicts.go).
//  3. The next view reports that. The run is now on offer to the claims of other hosts (claimable_runs.go).
//  4. If none takes it within the 60 s, another verdict ends the run. The last view removes the item.
//
// These times are on the Lessor's own clock. It stands still while renewals cannot arrive, so that no lease expires because of an
// outage of the cluster.

// minTimeAfterElection is the minimum time of every lease and window after a change of leader. The holders must first find
// the new leader before they can renew.
const minTimeAfterElection = 2 * time.Second

// Lessor keeps the leases during one leader term. Its methods never block. It is not safe for concurrent use.
type Lessor struct {
	now   time.Duration // the Lessor's clock: see Advance
	ahead time.Duration // time that has passed since Advance and is not counted yet
	items map[name]*leaseItem

	deadlines       deadlineHeap     // the items, by the time of their next verdict
	sleepers        deadlineHeap     // the runs that wait for a time; they are sorted by the log's time, not by now
	givenBackChecks []givenBackCheck // of the ready runs that a host could not continue, the earliest first
	undecided       int              // verdicts without a result

	readyRuns    *readyRuns    // the offers that claims can get now
	windowPauses *windowPauses // stop a takeover window while the run has a reason to wait, such as a full concurrency limit
	claims       *Claims       // the requests of hosts that wait for runs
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
func (l *Lessor) Restart(views []command.LeaseView) {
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
		l.offer(it, v, noDeath)
		// If a host has given the run back, the other hosts get this much time to find the new leader before the run fails.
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
	l.windowPauses.expire(l.now, l.schedule) // the takeover windows count again whose pauses have ended
	l.claims.expire(l.now)                   // the runs are ready again that were picked for a claim, but not acquired in time
	// An agent may exceed its concurrency if that ends a deadlock of runs that wait for their children. Find such agents.
	l.readyRuns.breakDeadlock()
	l.claims.assign() // the waiting claims get the ready runs
}

// Passed tells the Lessor how much time has passed since the last Advance or Restart. This time is not counted
// yet, so leases that start now start after it.
func (l *Lessor) Passed(d time.Duration) { l.ahead = max(d, 0) }

// start returns the start time of a lease that begins now.
func (l *Lessor) start() time.Duration { return l.now + l.ahead }

// Changed applies changes from the log, in their order. If a run has changed several times, its last view is
// enough.
func (l *Lessor) Changed(views []command.LeaseView) {
	for i := range views {
		l.change(&views[i])
	}
	if len(l.readyRuns.dirtyAgents) > 0 { // a waiting claim may get a run now
		l.claims.assign()
	}
}

// change applies the new view of one run or lock, or new settings of agents.
func (l *Lessor) change(v *command.LeaseView) {
	if v.Agents != nil {
		l.readyRuns.configure(v.Agents, v.Level)
		return
	}
	it := l.items[name{v.Run, v.Lock}]
	if !v.Judged() { // it can need no more verdicts, for example because the run has ended
		if it != nil {
			l.removeItem(it, v)
		}
		return
	}
	switch {
	case it == nil:
		it = l.addItem(v)
	case it.offerMatches(v): // the usual case, such as an append
		it.change(v, l.start())
	default:
		l.changeItemAndOffer(it, v)
	}
	if v.Renewed {
		// The host is alive. If the run is suspected of crashing hosts, that counts in its favour (crash_probe.go).
		l.readyRuns.recordAlive(it, l.start())
	}
	l.schedule(it)
}

func (l *Lessor) addItem(v *command.LeaseView) *leaseItem {
	it := newItem(v, l.start(), 0) // 0: no minimum time, which only a change of leader needs
	l.items[it.name] = it
	// recordHost notes in the item whether the run's host serves only one tenant.
	l.claims.recordHost(it, v, nil)
	l.offer(it, v, noDeath)
	l.watchGivenBack(it.offer, noGracePeriod)
	return it
}

func (l *Lessor) removeItem(it *leaseItem, v *command.LeaseView) {
	l.retract(it, v)
	l.unschedule(it)
	delete(l.items, it.name)
}

// changeItemAndOffer applies a view that matters to claims. It retracts the run's offer, changes the item, and makes a new offer.
func (l *Lessor) changeItemAndOffer(it *leaseItem, v *command.LeaseView) {
	// pickedBy is the claim for which the leader has picked the run, or nil. company says how many runs could have caused the
	// death of its host (crash_loop.go). The new offer keeps that number.
	slept, pickedBy := it.sleeps(), it.promised()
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
	l.watchGivenBack(it.offer, noGracePeriod)
}

// noGracePeriod lets a run that was given back fail at its first check. Only a new leader must wait longer.
const noGracePeriod = 0

// Idle reports whether time has no effect until something changes, except for [Lessor.NextStart].
func (l *Lessor) Idle() bool {
	return len(l.deadlines) == 0 && len(l.givenBackChecks) == 0 && l.undecided == 0 && len(l.windowPauses.ending) == 0 && len(l.claims.withPicks) == 0
}

// Len returns how many runs and locks are known.
func (l *Lessor) Len() int { return len(l.items) }
