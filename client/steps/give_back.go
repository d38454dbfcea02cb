package steps

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// leaveDiverged ends the work on a run whose records this host cannot follow. It returns the result of Run.
//
// A run from a claim goes back to the cluster, because another host can have other code. Any other run fails.
func (x *execution) leaveDiverged(ctx context.Context, why error) error {
	if x.claimed != nil && x.probe == nil { // all hosts of a crash test have the same code
		switch err := x.giveBack(ctx, why); {
		case err == nil:
			return fmt.Errorf("%w: %w", client.ErrReleased, why)
		case !errors.Is(err, client.ErrUpgradePending):
			return fmt.Errorf("%w, after the work was stopped: %w", err, why)
		}
	}
	return x.failStopped(ctx, "steps_diverged", why)
}

// failStopped ends the run with the error that has stopped its work.
func (x *execution) failStopped(ctx context.Context, code string, why error) error {
	x.awaitFunctionsBefore(x.host, event.StatusFailed)
	if _, err := x.handle.Append(ctx, errorEvent(event.RunError{Message: why.Error(), Code: code}, nil)); err != nil {
		return x.release(ctx, why) // the next host finds the same
	}
	return why
}

// giveBack waits while the cluster cannot be reached. An expired lease would count as a crash, and bring the run here again.
func (x *execution) giveBack(ctx context.Context, why error) error {
	for releaseRecorded, unknown := false, false; ; {
		err := x.handle.Client().RequireLevel(ctx, event.LevelJobs, "giving a run back")
		if err == nil && !releaseRecorded {
			_, _ = x.handle.Append(ctx, record{Released: true}.event()) // only a host outside Serve counts these records
			releaseRecorded = true
		}
		if err == nil {
			err = x.handle.GiveBack(ctx, x.yielding.hostSlot.instance, why.Error())
		}
		if err == nil || unknown && isLost(err) { // the run has moved on before the response came
			return nil
		}
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		if errors.Is(err, client.ErrUpgradePending) || !isTransient(err) || x.config.draining() || sleep.For(x.host, retryPause) != nil {
			return err
		}
	}
}
