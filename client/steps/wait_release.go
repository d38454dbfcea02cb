package steps

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// A run that does nothing but wait needs no host. This file decides when such a run leaves its host, and releases it until the wait
// is over. An execution is this host's work on one run. A host "drains" while it shuts down: it finishes or releases its runs.

// ErrWaiting is the cause of the agent's ended context when the run leaves its host because it only waits. This is no
// failure. A host calls the agent again when the wait is over.
var ErrWaiting = errors.New("the run waits without a host")

// departure is the cause with which wait_scheduler.go stops the agent's work, so that the run leaves its host. It has what
// the run waits for.
type departure struct {
	awaited client.Awaited
	until   event.Time // on the clock of the execution. 0: the run waits for no time
}

func (*departure) Error() string        { return ErrWaiting.Error() }
func (*departure) Is(target error) bool { return target == ErrWaiting }

const (
	// keepFor is the longest wait for which a host keeps a run.
	keepFor = 5 * time.Second
	// lingerFor is how long a run must be quiet before it leaves, if a goroutine has got a result and has called no step since.
	// That goroutine may still work on the result. Otherwise the much shorter [settleFor] is enough, in which other goroutines
	// can call their steps.
	lingerFor = time.Second
	// A run that is released while it waits for children is replayed each time that one of them ends. fewSteps is the number of
	// steps up to which that is cheap enough. A run that has replayed more stays on its host for a while (ClaimedRun.Stay).
	fewSteps = 50
)

// waitingRun describes a run in which all open steps wait.
type waitingRun struct {
	// The host cannot see goroutines that work outside steps. So the run leaves only after a time in which no step begins or ends.
	// quiet is the time since a step has last begun or ended, and neededQuiet is how long that must be.
	quiet, neededQuiet time.Duration

	movable       bool // the run can wait without a host. It must be from a claim, because only a claim brings it back
	shortWait     bool // a timer is over within keepFor
	draining      bool // the host must stop
	drainAwaitsIt bool // the drain lets a wait end here, so that the step around that wait can finish
}

// describeWaitingRun describes the run of x. The caller holds x.openSteps.mu. x.openSteps.parked has the open steps that wait.
func describeWaitingRun(x *execution, awaited client.Awaited, shortWait bool) waitingRun {
	steps := x.openSteps
	run := waitingRun{
		quiet:       time.Since(steps.lastChange),
		neededQuiet: settleFor,
		movable:     x.claimed != nil && !steps.parked.needHost(),
		shortWait:   shortWait,
		draining:    x.config.draining(),
	}
	run.drainAwaitsIt = run.draining && steps.parked.finishInDrain()
	if steps.unusedResults > 0 {
		run.neededQuiet = lingerFor
	}
	if run.movable && !run.draining && len(awaited.Calls) > 0 && x.journal.replayed > fewSteps {
		run.neededQuiet = max(run.neededQuiet, x.claimed.Stay)
	}
	return run
}

// releaseDecision says what becomes of a waitingRun.
type releaseDecision int

const (
	keepRun          releaseDecision = iota
	keepUntilQuiet                   // decide again when it has been quiet for long enough
	releaseForDrain                  // a plain release, after which another host continues at once
	releaseUntilOver                 // no host has the run until its wait is over
)

func (r waitingRun) decide() releaseDecision {
	mayStillWork := r.quiet < r.neededQuiet
	switch {
	case r.drainAwaitsIt:
		return keepRun
	case r.draining && (!r.movable || mayStillWork):
		return releaseForDrain
	case r.draining:
		return releaseUntilOver
	case !r.movable || r.shortWait:
		return keepRun
	case mayStillWork:
		return keepUntilQuiet
	}
	return releaseUntilOver
}

// depart releases a run that waits. It returns the result of Run.
func (x *execution) depart(ctx context.Context, d *departure) error {
	until := d.until
	if until != 0 {
		// The cluster accepts a time of at most 400 days ahead (MaxStartMs). So a longer wait is cut to one hour less than that, as
		// a margin. The host that gets the run then waits for the rest. toLog converts from the execution's clock to the cluster's.
		until = x.clock.toLog(min(until, x.clock.after(-time.Hour)+event.MaxStartMs))
	}
	for maybeReleased := false; ; {
		err := x.handle.ReleaseUntil(ctx, until, d.awaited)
		maybeReleased = maybeReleased || errors.Is(err, client.ErrOutcomeUnknown)
		// An attempt without a response may have released the run, and a host may have claimed it since. That is a success, which
		// shows in one of two ways. The retry finds the lease lost. Or this same host has claimed the run again, and has ended
		// the context of the old work (hostCtx) with that error.
		claimedAgain := maybeReleased && (isLost(err) || isLost(context.Cause(x.hostCtx)))
		if err == nil || claimedAgain {
			return fmt.Errorf("%w: %w", client.ErrReleased, d)
		}
		if !isTransient(err) || x.config.draining() || sleep.For(x.hostCtx, retryPause) != nil {
			return err
		}
	}
}
