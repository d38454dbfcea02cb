package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A run can crash every host that gets it. So when a host dies, its runs are suspect until they make progress again. If only one
// run was suspect, the death counts against it as a "strike". After too many strikes, that run fails.

// recordHostDeath is for a run that a claim gets after the death of its host. p.Company is the number of runs on that host that are
// equally suspect, including this one.
func recordHostDeath(tx *transaction, r *stored.Run, c *command.ClaimRuns, p command.Pick) (hasTooManyStrikes bool) {
	d := r.Dispatch.OrZero()
	d.TakenOver, d.Suspicion = true, d.AfterDeath(p.Company)
	// From LevelEndings on, Apply also counts deaths that are less than an hour apart, even with progress between them. That
	// finds a run that finishes a few steps on each host, and then crashes it.
	if tx.level >= command.LevelEndings {
		d.Suspicion = d.AfterTakeover(p.Company, c.MaxTakeovers, tx.now)
	}
	r.SetDispatch(d)
	return d.Strikes > c.MaxTakeovers
}

// recordProgress checks the new events of a run that was taken over. If the run is still suspect, they can be the progress that
// clears it. And until a step was seen, they show whether the agent uses steps, which decides what counts as progress.
func recordProgress(tx *transaction, r *stored.Run, events []event.Event) {
	d := r.Dispatch
	if isSuspect := d.Deaths > 0; !isSuspect && d.HasSteps {
		return
	}
	if after := afterEvents(tx, d, events); after != *d {
		r.SetDispatch(after)
		runChanged(tx, r)
	}
}

// afterEvents returns the dispatch of a run that was taken over, after its new host has written events. Below LevelEndings, one
// step clears the suspicion, even an interrupted one. From then on, only finished steps do, and several can be needed.
func afterEvents(tx *transaction, d *command.Dispatch, events []event.Event) command.Dispatch {
	if tx.level < command.LevelEndings {
		return d.AfterEvents(events)
	}
	return d.AfterProgress(events, tx.now)
}
