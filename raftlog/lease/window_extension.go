package lease

import "github.com/runlog/runlog/event"

// When the takeover window of a run reaches its deadline, the cluster normally ends the run. This file decides whether the run gets
// more time instead, because a [windowPause] applies to it, or a host waits for its lease.

// postpone is called at the deadline of a run's window. It extends the window or parks the run, or else returns false.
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
	// The standby learns of the expiry only now. Give its acquisition time to be applied.
	case it.state == event.LeaseStateLapsed && it.standbyEnd > l.now:
		it.windowEnd = it.standbyEnd
		return true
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

// pauseOf returns the pause that applies to a run's window. While a host for the run is alive, that is the host's pause, because the
// other kinds can end and begin again with each free slot. Otherwise it is the pause with the latest end.
func (l *Lessor) pauseOf(it *leaseItem) *windowPause {
	latest, o := l.readyRuns.pauseOf(it), it.offer // the pause from the settings of agents
	if o == nil {
		return latest
	}
	if o.needsSlot() { // the pause while its concurrency limit is full
		if cohort := l.readyRuns.cohortOf(o); cohort != nil && cohort.until > latest.until {
			latest = &cohort.windowPause
		}
	}
	if p := l.windowPauses.ofHosts(o); p != nil && (p.until > l.now || p.until > latest.until) {
		return &p.windowPause
	}
	return latest
}

// wouldPause reports whether the window of a held run would be paused if its lease expired now.
func (l *Lessor) wouldPause(it *leaseItem) bool {
	return it.standbyEnd > l.now || l.pauseOf(it).until > l.now
}

// StandBy records that a host waits for the run's lease, for the given time from now. Until then, an expired lease does not end
// the run, however short its window is. A run that is not known is ignored.
func (l *Lessor) StandBy(run event.RunID, waitMs int64) {
	if it := l.items[name{id: run}]; it != nil {
		it.standbyEnd = max(it.standbyEnd, l.start()+ms(waitMs))
	}
}
