package skip

import (
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file moves the test clock. A skip, which a test requests, first waits until all runs are idle, so that no step is
// surprised. Then the time jumps, and the skip waits until the cluster and the hosts have reacted.
//
// Only a host knows whether its run executes a step or only waits. The node asks in rounds: when it begins a round, the long
// poll of each host returns, and the host reports its waiting runs again. See host_reports.go.

const (
	// A skip stops waiting if no step runs and no run has changed for some time, for example because a ready run has no host.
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
	pollEvery     = 2 * time.Millisecond
)

// jump moves the time. It returns when the hosts know it, and the cluster has done what became due.
func (api *API) jump(ctx context.Context, ms int64) error {
	if ms == 0 {
		return nil
	}
	// Each host sends one report in a round, so the reports of the last round count the hosts.
	hosts := api.rounds.reportCount()
	if err := api.node.Skip(ctx, ms); err != nil {
		return err
	}
	// The new round tells the hosts of the jump. Then wait until the cluster has handled all that became due.
	api.rounds.begin()
	if _, err := await(ctx, maxIdleWait, func() bool { return !api.currentActivity().due }); err != nil {
		return err
	}
	// Wait until as many hosts as before have reported in the new round, or no host has a run. A host whose last run has ended
	// sends no report, so the wait is limited to longestRound.
	_, err := await(ctx, longestRound, func() bool { return api.rounds.reportCount() >= hosts || len(api.currentActivity().held) == 0 })
	return err
}

// awaitIdle returns when all runs only wait, or when it gives up. Then it returns the runs on which hosts still work.
func (api *API) awaitIdle(ctx context.Context) (working []event.RunID, _ error) {
	began := time.Now()
	// last is the newest state of the runs, and lastChange is when it last changed. Each iteration is one round.
	last, lastChange, maxWait := api.currentActivity(), began, maxWaitWithoutHost
	for length := shortestRound; time.Since(began) < maxIdleWait; length = min(2*length, longestRound) {
		// Give up if nothing has changed for maxWait and no step runs, for example because a ready run has no host. A step can
		// block the event loop of its host, so a silent host counts as a working one.
		if stepsRun := len(working) > 0 && api.rounds.haveHosts(); !stepsRun && time.Since(lastChange) >= maxWait {
			break
		}
		roundBegan := time.Now()
		api.rounds.begin()
		var now activity
		idle, err := await(ctx, length, func() bool {
			now = api.currentActivity()
			working = api.working(now)
			return !now.due && !now.moving && len(working) == 0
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

// activity is a snapshot of the runs that have a host, or that claims can get.
type activity struct {
	progress []runProgress
	held     []lease // the runs that a host has, each with the epoch of its lease
	moving   bool    // a run is about to change: it is ready for a host, or its cancel is requested
	due      bool    // the time of a wait, a timeout or a schedule has come
}

// runProgress changes when a run makes progress.
type runProgress struct {
	lease
	tail     event.Offset
	state    event.LeaseState
	deferred bool // the run waits for its thread, a time, a message or a child
}

func (s activity) equal(other activity) bool { return slices.Equal(s.progress, other.progress) }

func (api *API) currentActivity() (s activity) {
	now := api.node.Clock().Now
	// Read the schedules before the runs. If a schedule creates its run in between, one of the two reads still shows that.
	schedules, _ := api.node.DueSchedules(1)
	s.due = len(schedules) > 0 || api.node.HasOverdueTimeout()
	views, _ := api.node.Leases() // runs that cannot be read are left out; the leader's loop for leases reports them
	for _, v := range views {
		d, l := v.Offer.Dispatch.OrZero(), lease{v.Run, v.Epoch}
		// Ignore locks, and runs that have no host and that no claim can get (their Order is 0).
		if v.Lock || v.Offer.Order == 0 && v.State != event.LeaseStateHeld {
			continue
		}
		s.progress = append(s.progress, runProgress{l, v.Tail, v.State, d.Deferred()})
		switch {
		case v.CancelRequested:
			s.moving = true
		case d.Await.Until != 0 && d.Await.Until <= now:
			s.due = true
		case v.State == event.LeaseStateHeld:
			s.held = append(s.held, l)
		// The run has no host and waits for nothing else, so it is ready.
		case !d.Deferred():
			s.moving = true
		}
	}
	return s
}

// await reports whether a condition holds within a time.
func await(ctx context.Context, limit time.Duration, holds func() bool) (bool, error) {
	for began := time.Now(); !holds(); {
		if time.Since(began) >= limit {
			return false, nil
		}
		if err := sleep.For(ctx, pollEvery); err != nil {
			return false, err
		}
	}
	return true, nil
}
