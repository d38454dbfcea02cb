package steps

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// ErrDrained is the cause of the agent's ended context when a drain has stopped its work; see [Config].
var ErrDrained = errors.New("the host is draining")

// defaultDrainWithin is a little less than the 30 s that Kubernetes waits after SIGTERM.
const defaultDrainWithin = 25 * time.Second

// limitDrain stops the work when a drain has used up its time. It returns when ctx ends.
func (c Config) limitDrain(ctx context.Context, stop context.CancelCauseFunc) {
	select {
	case <-c.Drain:
		if sleep.For(ctx, cmp.Or(c.DrainWithin, defaultDrainWithin)) == nil {
			stop(ErrDrained)
		}
	case <-ctx.Done():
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
func (s *scope) admit() error {
	x := s.execution
	if s.parent != nil || !x.config.draining() {
		return x.yielding.takeBack()
	}
	x.activity.change(func() { x.activity.heldBack++ })
	<-x.writer.ctx.Done()
	return x.writer.stopped()
}
