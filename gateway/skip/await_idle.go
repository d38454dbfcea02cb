package skip

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// Before the test clock jumps, the node waits until all runs are idle, so that no running step is surprised.
//
// Only a host knows whether its run executes a step or only waits. The node asks in rounds: when it begins a round, the long
// poll of each host returns, and the host reports its waiting runs again. See host_reports.go.

const (
	// The node gives up if no step runs and no run has changed for some time, for example because a ready run has no host.
	// That time is maxWaitWithHost once a host has reported, and maxWaitWithoutHost before.
	maxWaitWithHost    = 2 * time.Second
	maxWaitWithoutHost = 500 * time.Millisecond
	// maxIdleWait ends the wait for running steps. A test of a timeout has a step that never ends.
	maxIdleWait = 10 * time.Second
	// hostDelay is how long a host can need to learn that a message has come, or that a child has ended.
	hostDelay = 25 * time.Millisecond
	// Rounds get longer while runs work, so that the report of a slow host counts, too.
	shortestRound = 4 * time.Millisecond
	longestRound  = 250 * time.Millisecond
)

// awaitIdle returns when all runs only wait, or when it gives up. Then it returns the runs on which hosts still work.
func (api *API) awaitIdle(ctx context.Context) (working []event.RunID, _ error) {
	began := time.Now()
	last, lastChange := api.currentActivity(), began // the newest state of the runs, and when it last changed
	maxWait := maxWaitWithoutHost
	for length := shortestRound; time.Since(began) < maxIdleWait; length = min(2*length, longestRound) { // one round
		// A step can block the event loop of its host, so a silent host counts as a working one.
		stepsRun := len(working) > 0 && api.rounds.haveHosts()
		if !stepsRun && time.Since(lastChange) >= maxWait {
			break
		}
		roundBegan := time.Now()
		api.rounds.begin()
		var now activity
		// Poll for at most length. now.due: the time of a wait, a timeout or a schedule has come. now.aboutToChange: a run is
		// ready for a host, or its cancel is requested. now.held has the runs that hosts have.
		idle, err := await(ctx, length, func() bool {
			now = api.currentActivity()
			working = api.working(now)
			return !now.due && !now.aboutToChange && len(working) == 0
		})
		if err != nil {
			return nil, err
		}
		// A host that has runs takes part in the rounds, so allow it more time.
		if api.rounds.reportCount() > 0 && len(now.held) > 0 {
			maxWait = maxWaitWithHost
		}
		if !now.equal(last) {
			last, lastChange, length = now, time.Now(), shortestRound
		}
		if !idle {
			continue
		}
		if provesIdle(now, roundBegan, lastChange) {
			return nil, nil
		}
		// All runs seem idle, but that is no proof yet. Give the hosts time to learn of the last change, and then ask again.
		if len(now.held) > 0 {
			if err := sleep.For(ctx, hostDelay-time.Since(lastChange)); err != nil {
				return nil, err
			}
		}
	}
	return working, nil
}

// provesIdle reports whether a round in which all runs seemed idle is proof of that. The runs are read one after the other, and
// one can change meanwhile. So a round counts only if it began after the last change. If hosts hold runs, the round
// must begin at least hostDelay after that change, so that they know of it.
func provesIdle(now activity, roundBegan, lastChange time.Time) bool {
	return roundBegan.After(lastChange) && (len(now.held) == 0 || roundBegan.Sub(lastChange) >= hostDelay)
}

// working returns the runs whose hosts have not said in this round that they only wait.
func (api *API) working(s activity) (runs []event.RunID) {
	for _, l := range s.held {
		if !api.rounds.waits(l) {
			runs = append(runs, l.run)
		}
	}
	return runs
}
