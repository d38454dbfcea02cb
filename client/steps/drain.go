package steps

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/sleep"
)

// A drain is a planned stop of a host. Running steps finish, no new step begins, and then the runs are released.

// ErrDrained is the cause of the agent's ended context when a drain has stopped its work; see [Config].
var ErrDrained = errors.New("the host is draining")

// defaultDrainWithin is a little less than the 30 s that Kubernetes waits after SIGTERM.
const defaultDrainWithin = 25 * time.Second

// cleanupTimeout is how long a host's last requests, such as releases, may take after its drain has used up its time. It is
// long enough to get past one node that does not respond. If the requests fail, the leases expire.
const cleanupTimeout = 2500 * time.Millisecond

// timeDrain starts the timer of a drain. When the drain has used up its time, the timer calls timedOut.
//
// The result cleanup is the context for the requests with which a host cleans up, such as releases. It outlives ctx, and ends
// cleanupTimeout after the call of timedOut. The caller must call end, and then wait for goroutines.
func (c Config) timeDrain(ctx context.Context, goroutines *sync.WaitGroup, timedOut func()) (cleanup context.Context, end func()) {
	cleanup, end = context.WithCancel(context.WithoutCancel(ctx))
	if c.Drain == nil {
		return cleanup, end
	}
	goroutines.Go(func() {
		select {
		case <-c.Drain:
			if sleep.For(cleanup, cmp.Or(c.DrainWithin, defaultDrainWithin)) == nil {
				timedOut()
				_ = sleep.For(cleanup, cleanupTimeout)
				end()
			}
		case <-cleanup.Done():
		}
	})
	return cleanup, end
}

// limitDrain stops the work when a drain has used up its time. The caller must call the result.
func (x *execution) limitDrain() (end func()) {
	timedOut := make(chan struct{})
	x.drainTimedOut = timedOut
	x.writer.cleanupCtx, end = x.config.timeDrain(x.writer.ctx, &x.goroutines, func() {
		x.writer.stop(ErrDrained)
		close(timedOut)
	})
	// A claimed run comes from Serve, which probes once for all of its runs.
	if x.claimed == nil && x.config.Drain != nil {
		x.goroutines.Go(func() { x.config.probeDuringDrain(x.writer.cleanupCtx, x.handle.Client()) })
	}
	return end
}

// probeDuringDrain keeps requests away from nodes that hang, from the start of a drain until the context cleanup ends.
func (c Config) probeDuringDrain(cleanup context.Context, cluster *client.Client) {
	select {
	case <-c.Drain:
		cluster.AvoidSilentNodes(cleanup)
	case <-cleanup.Done():
	}
}

func (c Config) draining() bool {
	select {
	case <-c.Drain:
		return true
	default:
		return false
	}
}

// admit returns nil when a step in this scope may start. During a drain, only a step inside another step may, because
// the outer one could not finish without it. Any other step waits here until the work has stopped. It does not return
// earlier, because the agent would then go on without its result.
//
// An unordered step may start, too, because only its start record, begin, keeps the next host from a wrong replay.
func (s *scope) admit(begin record) error {
	x := s.execution
	if s.parent != nil || begin.Unordered || !x.config.draining() {
		// The step may start. If the run has given up its concurrency slots during a wait, it first takes them back.
		return x.slotYielder.reacquire()
	}
	// When all open steps are held back or only wait, openSteps stops the work, which ends the writer's context.
	x.openSteps.change(func() { x.openSteps.heldBack++ })
	<-x.writer.ctx.Done()
	return x.writer.stopped()
}
