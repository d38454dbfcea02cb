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
// is over.

// ErrWaiting is the cause of the agent's ended context when the run leaves its host because it only waits. This is no
// failure. A host calls the agent again when the wait is over.
var ErrWaiting = errors.New("the run waits without a host")

// departure is the cause with which the waiter stops the work, so that the run leaves its host. It has what the run waits for.
type departure struct {
	awaited client.Awaited
	until   event.Time // on the clock of the execution
}

func (*departure) Error() string        { return ErrWaiting.Error() }
func (*departure) Is(target error) bool { return target == ErrWaiting }

const (
	// keepFor is the longest wait for which a host keeps a run.
	keepFor = 5 * time.Second
	// lingerFor replaces settleFor if a goroutine has got a result and has called no step since.
	lingerFor = time.Second
	// fewSteps is the longest replay that is cheap enough to repeat after each child. A run that has replayed more steps
	// stays on its host for a while (ClaimedRun.Stay) when it waits for children.
	fewSteps = 50
)

// waitingRun describes a run in which all open steps wait.
type waitingRun struct {
	// The host cannot see goroutines that work outside steps. So the run leaves only after a time in which no step begins or ends.
	quiet, neededQuiet time.Duration

	movable       bool // the run can wait without a host. It must be from a claim, because only a claim brings it back
	shortWait     bool // a timer is over within keepFor
	draining      bool // the host must stop
	drainAwaitsIt bool // the run has a wait that must end before the host stops
}

// describeWaitingRun describes the run of x. The caller holds x.openSteps.mu.
func describeWaitingRun(x *execution, awaited client.Awaited, shortWait bool) waitingRun {
	steps := x.openSteps
	run := waitingRun{
		quiet:       time.Since(steps.last),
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
		// The cluster accepts a time of at most 400 days ahead, here with an hour of margin. After that, the next host sleeps again.
		until = x.clock.toLog(min(until, x.clock.after(-time.Hour)+event.MaxStartMs))
	}
	for unknown := false; ; {
		err := x.handle.ReleaseUntil(ctx, until, d.awaited)
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		// An attempt without a response may have released the run, and a claim may have got it since. The retry then finds the
		// run lost. If this host has claimed it again, it has ended the context of this work with the same error.
		woken := unknown && (isLost(err) || isLost(context.Cause(x.hostCtx)))
		if err == nil || woken {
			return fmt.Errorf("%w: %w", client.ErrReleased, d)
		}
		if !isTransient(err) || x.config.draining() || sleep.For(x.hostCtx, retryPause) != nil {
			return err
		}
	}
}
