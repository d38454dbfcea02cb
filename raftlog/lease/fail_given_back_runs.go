package lease

import (
	"time"

	"github.com/runlog/runlog/event/command"
)

// A host gives a run back if it cannot continue it, and does not get that run again. This file fails such a run when no
// other host is left for it. A run appears here as its [offer], which is its entry among the runs that claims can get. The
// offer's item is the state of its lease. Times are on the Lessor's clock.

// givenBackCheckEvery is how often the Lessor checks whether a host is left for a ready run that was given back. The first
// check also waits this long, so that a host that has just started can send its claim.
const givenBackCheckEvery = time.Second

// givenBackCheck is the next check of one run that was given back.
type givenBackCheck struct {
	offer *offer
	at    time.Duration
	// notBefore is the earliest time at which the run can fail. It gives the hosts time to find a new leader.
	notBefore time.Duration
}

// givenBackBy returns the hosts that have given the run back.
func (o *offer) givenBackBy() command.Refusers {
	if o.dispatch == nil {
		return ""
	}
	return o.dispatch.GivenBack.By
}

// justGivenBack reports whether the last host of the run has given it back. Each new host raises the epoch, so an equal epoch
// means that no host has had the run since.
func (o *offer) justGivenBack() bool {
	return o.givenBackBy() != "" && o.dispatch.GivenBack.Epoch == o.item.epoch
}

// watchGivenBack begins the checks of a run, if it is ready and a host has ever given it back. The run does not fail within
// gracePeriod.
func (l *Lessor) watchGivenBack(o *offer, gracePeriod time.Duration) {
	if o != nil && o.givenBackBy() != "" && o.claimable() {
		// l.start() is the present time. The two times are at and notBefore.
		l.givenBackChecks = append(l.givenBackChecks, givenBackCheck{o, l.start() + givenBackCheckEvery, l.start() + gracePeriod})
	}
}

// dueGivenBack runs the checks whose time has come. For each run without a remaining host, it appends to due a verdict, which is
// a command that fails the run. It stops when due has limit commands. Each check that is still valid is planned again.
func (l *Lessor) dueGivenBack(due []command.Command, limit int, now time.Duration) []command.Command {
	for len(due) < limit && len(l.givenBackChecks) > 0 && l.givenBackChecks[0].at <= now {
		next, it := l.givenBackChecks[0], l.givenBackChecks[0].offer.item
		l.givenBackChecks[0] = givenBackCheck{} // so that the array does not keep the offer alive
		l.givenBackChecks = l.givenBackChecks[1:]
		if it.offer != next.offer {
			continue // the run has changed since this check was planned
		}
		// pending says that a verdict about this run is under way. Until its result is known, the run needs no other deadline.
		if next.notBefore <= now && !it.pending && l.noHostIsLeft(it.offer) {
			l.unschedule(it)
			it.pending = true
			due = append(due, it.command(command.KindFailGivenBack))
		}
		next.at = l.start() + givenBackCheckEvery
		l.givenBackChecks = append(l.givenBackChecks, next)
	}
	return due
}

// noHostIsLeft reports whether all live hosts that could claim a run have given it back. If none is alive, the result is true
// only if the run's last host has given it back. Otherwise the run waits for a host as other runs do.
func (l *Lessor) noHostIsLeft(o *offer) bool {
	// A host is about to get the run, or the agent is paused, and then its runs must not fail.
	if o.promised != nil || l.readyRuns.settings.Of(o.agent()).Paused {
		return false
	}
	givenBack := o.justGivenBack()
	// covering yields the groups of hosts whose claims match the run. An instance is one host. It is alive until p.until.
	for hosts := range l.windowPauses.covering(o) {
		for instance, p := range hosts.instances {
			if p.until <= l.now {
				continue
			}
			if !o.givenBackBy().Has(instance) {
				return false
			}
			givenBack = true
		}
	}
	return givenBack
}
