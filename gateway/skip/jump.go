package skip

import (
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

const (
	// A skip waits for runs on which no host works: longer if a host has reported, than for a host that may not exist.
	hostPatience    = 2 * time.Second
	absencePatience = 500 * time.Millisecond
	// longestSettle ends the wait for running steps. A test of a timeout has a step that never ends.
	longestSettle = 10 * time.Second
	// echoTime is how long a host can need to learn that a message has come, or that a child has ended.
	echoTime = 25 * time.Millisecond
	// Rounds get longer while runs work, so that the report of a slow host counts, too.
	shortestRound = 4 * time.Millisecond
	longestRound  = 250 * time.Millisecond
	lookEvery     = 2 * time.Millisecond
)

// jump moves the time. It returns when the hosts know it, and the cluster has done what became due.
func (api *API) jump(ctx context.Context, ms int64) error {
	if ms == 0 {
		return nil
	}
	hosts := api.rounds.heard()
	if err := api.node.Skip(ctx, ms); err != nil {
		return err
	}
	api.rounds.begin()
	if _, err := await(ctx, longestSettle, func() bool { return !api.look().due }); err != nil {
		return err
	}
	// A host whose last run has ended sends no report.
	_, err := await(ctx, longestRound, func() bool { return api.rounds.heard() >= hosts || len(api.look().held) == 0 })
	return err
}

// settle returns when all runs only wait, or when it gives up. Then it returns the runs on which hosts still work.
func (api *API) settle(ctx context.Context) (working []event.RunID, _ error) {
	began := time.Now()
	last, lastAt, patience := api.look(), began, absencePatience
	for length := shortestRound; time.Since(began) < longestSettle; length = min(2*length, longestRound) {
		// A step can block the event loop of its host, so a silent host counts as a working one.
		if stepsRun := len(working) > 0 && api.rounds.haveHosts(); !stepsRun && time.Since(lastAt) >= patience {
			break
		}
		asked := time.Now()
		api.rounds.begin()
		var now scene
		rests, err := await(ctx, length, func() bool {
			now = api.look()
			working = api.working(now)
			return !now.due && !now.moving && len(working) == 0
		})
		if err != nil {
			return nil, err
		}
		if api.rounds.heard() > 0 && len(now.held) > 0 {
			patience = hostPatience
		}
		if !now.equal(last) {
			last, lastAt, length = now, time.Now(), shortestRound
		}
		if !rests {
			continue
		}
		// Only a second look proves that no run has changed while the first one went through the list.
		if asked.After(lastAt) && (len(now.held) == 0 || asked.Sub(lastAt) >= echoTime) {
			return nil, nil
		}
		if len(now.held) > 0 {
			if err := sleep.For(ctx, echoTime-time.Since(lastAt)); err != nil {
				return nil, err
			}
		}
	}
	return working, nil
}

// working returns the runs whose hosts have not said in this round that they only wait.
func (api *API) working(s scene) (runs []event.RunID) {
	for _, l := range s.held {
		if !api.rounds.waits(l) {
			runs = append(runs, l.run)
		}
	}
	return runs
}

// scene is what the runs do that have a host, or that claims can get.
type scene struct {
	marks  []mark
	held   []lease
	moving bool // a run is ready or must end
	due    bool // the time of a wait, a timeout or a schedule has come
}

// mark changes when a run makes progress.
type mark struct {
	lease
	tail     event.Offset
	state    event.LeaseState
	deferred bool
}

func (s scene) equal(other scene) bool { return slices.Equal(s.marks, other.marks) }

func (api *API) look() (s scene) {
	now := api.node.Clock().Now
	schedules, _ := api.node.DueSchedules(1) // before the runs, so that a run that has just been created is among those
	s.due = len(schedules) > 0 || api.node.HasOverdueTimeout()
	views, _ := api.node.Leases() // the lessor reports runs that cannot be read
	for _, v := range views {
		d, l := v.Offer.Dispatch.OrZero(), lease{v.Run, v.Epoch}
		if v.Lock || v.Offer.Order == 0 && v.State != event.LeaseStateHeld {
			continue
		}
		s.marks = append(s.marks, mark{l, v.Tail, v.State, d.Deferred()})
		switch {
		case v.CancelRequested:
			s.moving = true
		case d.Await.Until != 0 && d.Await.Until <= now:
			s.due = true
		case v.State == event.LeaseStateHeld:
			s.held = append(s.held, l)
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
		if err := sleep.For(ctx, lookEvery); err != nil {
			return false, err
		}
	}
	return true, nil
}
