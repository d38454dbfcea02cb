package steps

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// leaveDiverged ends the work on a run that has diverged: the agent does not call a step that an earlier host has stored,
// usually because its code has changed. It returns the result of Run.
//
// A run from a claim goes back to the cluster, because another host can have other code. Any other run fails.
func (x *execution) leaveDiverged(ctx context.Context, why error) error {
	// Only a run from a claim can be given back. probe is set only in a crash test.
	// There all hosts have the same code, so another host would diverge, too.
	if x.claimed == nil || x.probe != nil {
		return x.failStopped(ctx, "steps_diverged", why)
	}
	if err := x.giveBack(ctx, why); err != nil {
		return notEnded(err, why)
	}
	return fmt.Errorf("%w: %w", client.ErrReleased, why)
}

// failStopped ends the run with the error that has stopped its work.
func (x *execution) failStopped(ctx context.Context, code string, why error) error {
	// The failure can start a deferred child, such as a cleanup. Steps that have timed out but still run get time to end first.
	x.awaitFunctionsBefore(x.hostCtx, event.StatusFailed)
	_, err := x.handle.Append(ctx, errorEvent(event.RunError{Message: why.Error(), Code: code}, nil))
	if err == nil {
		return why
	}
	// The next host will meet the same error.
	if released := x.release(ctx, why); errors.Is(released, client.ErrReleased) {
		return released
	}
	return notEnded(err, why)
}

// notEnded returns the result of Run for a run that this host could neither end nor release. It has only the text of why,
// because a result that matches why says that the run has failed.
func notEnded(err, why error) error {
	return fmt.Errorf("%w, after the work was stopped: %v", err, why)
}

// giveBack returns a claimed run to the cluster, which offers it to other hosts but not to this one. It keeps trying while
// the cluster cannot be reached, because an expired lease would count as a crash, and could bring the run here again.
func (x *execution) giveBack(ctx context.Context, why error) error {
	// This record says that the host has not died. Only a later host that does not use Serve needs it, to count the takeovers.
	_, _ = x.handle.Append(ctx, record{Released: true}.event())
	// unknown becomes true when an attempt may have been carried out.
	for unknown := false; ; {
		err := x.handle.GiveBack(ctx, x.slotYielder.hostSlot.instance, why.Error())
		// If an attempt without a response has succeeded, its retry finds that the run has another host, or has ended.
		if err == nil || unknown && isLost(err) {
			return nil
		}
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		if !isTransient(err) || x.config.draining() || sleep.For(x.hostCtx, retryPause) != nil {
			return err
		}
	}
}
