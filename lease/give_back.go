package lease

import (
	"time"

	"github.com/runlog/runlog/event"
)

// givenBackCheckEvery is how often the Lessor looks whether a host is left for a ready run that was given back. Before the first look, a
// host that has just started can send its claim.
const givenBackCheckEvery = time.Second

// givenBackCheck is an entry of [Lessor.givenBackChecks].
type givenBackCheck struct {
	offer *offer
	at    time.Duration
	// notBefore gives the hosts time to find a new leader.
	notBefore time.Duration
}

func (o *offer) givenBackBy() event.Refusers {
	if o.dispatch == nil {
		return ""
	}
	return o.dispatch.GivenBack.By
}

// justGivenBack reports whether the last host of the run has given it back.
func (o *offer) justGivenBack() bool {
	return o.givenBackBy() != "" && o.dispatch.GivenBack.Epoch == o.item.epoch
}

// watchGivenBack begins the looks at a run, if it is ready and a host has ever given it back. It does not fail within patience.
func (l *Lessor) watchGivenBack(o *offer, gracePeriod time.Duration) {
	if o != nil && o.givenBackBy() != "" && o.claimable() {
		l.givenBackChecks = append(l.givenBackChecks, givenBackCheck{o, l.start() + givenBackCheckEvery, l.start() + gracePeriod})
	}
}

// dueGivenBack appends the verdicts about runs that were given back, until there are limit verdicts.
func (l *Lessor) dueGivenBack(due []event.Command, limit int, now time.Duration) []event.Command {
	for len(due) < limit && len(l.givenBackChecks) > 0 && l.givenBackChecks[0].at <= now {
		next, it := l.givenBackChecks[0], l.givenBackChecks[0].offer.item
		if l.givenBackChecks[0], l.givenBackChecks = (givenBackCheck{}), l.givenBackChecks[1:]; it.offer != next.offer {
			continue
		}
		if next.notBefore <= now && !it.pending && l.noHostIsLeft(it.offer) {
			l.unschedule(it)
			it.pending = true
			due = append(due, it.command(event.KindFailGivenBack))
		}
		next.at = l.start() + givenBackCheckEvery
		l.givenBackChecks = append(l.givenBackChecks, next)
	}
	return due
}

// noHostIsLeft reports whether all live hosts of a run have given it back. If no host is alive, the last one decides: a run that
// it could follow waits as other runs do.
func (l *Lessor) noHostIsLeft(o *offer) bool {
	if o.promised != nil || l.readyRuns.settings.Of(o.agent()).Paused {
		return false
	}
	givenBack := o.justGivenBack()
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
