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

// A run that does nothing but wait needs no host. For example, an agent sleeps for an hour: its host stops the agent with
// [ErrWaiting], and releases the run until then. This file decides when a run leaves its host, and releases it.

// ErrWaiting is the cause of the agent's ended context when the run leaves its host because it only waits. This is no
// failure. A host calls the agent again when the wait is over.
var ErrWaiting = errors.New("the run waits without a host")

// waitingError is ErrWaiting with what the run waits for.
type waitingError struct {
	awaited client.Awaited // messages and children
	until   event.Time     // on the host's clock, or noTime
}

func (*waitingError) Error() string        { return ErrWaiting.Error() }
func (*waitingError) Is(target error) bool { return target == ErrWaiting }

const (
	// keepFor is the longest wait for which a host keeps a run.
	keepFor = 5 * time.Second
	// lingerFor is how long a run must be quiet before it leaves, if a goroutine may still work on the result of a step. Otherwise
	// the few milliseconds of [settleFor] are enough.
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

	movable         bool // the run can wait without a host. It must be from a claim, because only a claim brings it back
	shortWait       bool // a timer is over within keepFor
	draining        bool // the host shuts down
	finishesInDrain bool // the host lets a wait end before that, so that the step around the wait can finish
}

// describeWaitingRun describes the run of x. The caller holds x.openSteps.mu.
func describeWaitingRun(x *execution, awaited client.Awaited, shortWait bool) waitingRun {
	steps := x.openSteps
	waiting := steps.parked
	run := waitingRun{
		quiet:       time.Since(steps.lastChange),
		neededQuiet: settleFor,
		movable:     x.claimed != nil && !waiting.needHost(),
		shortWait:   shortWait,
		draining:    x.config.draining(),
	}
	run.finishesInDrain = run.draining && waiting.finishInDrain()
	if steps.unusedResults > 0 {
		run.neededQuiet = lingerFor
	}
	replayIsCostly := len(awaited.Calls) > 0 && x.journal.replayed > fewSteps
	if run.movable && !run.draining && replayIsCostly {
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
	case r.finishesInDrain:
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

// releaseWaiting releases a run that waits. It returns the result of Run.
func (x *execution) releaseWaiting(ctx context.Context, waiting *waitingError) error {
	until := waiting.until
	if until != noTime {
		// The cluster accepts a time of at most MaxStartMs (400 days) ahead. The host that gets the run then waits for the rest.
		const margin = time.Hour
		latest := x.clock.after(-margin) + event.MaxStartMs
		until = x.clock.toLog(min(until, latest))
	}
	maybeReleased := false
	for {
		err := x.handle.ReleaseUntil(ctx, until, waiting.awaited)
		maybeReleased = maybeReleased || errors.Is(err, client.ErrOutcomeUnknown)
		// An attempt without a response may have released the run, and a host may have claimed it since. That is a success, which
		// shows in one of two ways. The retry finds the lease lost. Or this same host has claimed the run again, and has ended
		// the context of the old work (hostCtx) with that error.
		claimedAgain := maybeReleased && (isLost(err) || isLost(context.Cause(x.hostCtx)))
		if err == nil || claimedAgain {
			return fmt.Errorf("%w: %w", client.ErrReleased, waiting)
		}
		if !isTransient(err) || x.config.draining() || sleep.For(x.hostCtx, retryPause) != nil {
			return err
		}
	}
}
