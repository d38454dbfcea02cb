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

// limitDrain stops the work when a drain has used up its time. The caller must call the result.
func (x *execution) limitDrain() (end func()) {
	if x.config.Drain == nil {
		return func() {}
	}
	ctx, end := context.WithCancel(context.Background()) // the time also counts after the work has stopped
	overdue := make(chan struct{})
	x.overdue = overdue
	x.goroutines.Go(func() {
		select {
		case <-x.config.Drain:
			if sleep.For(ctx, cmp.Or(x.config.DrainWithin, defaultDrainWithin)) == nil {
				x.writer.stop(ErrDrained)
				close(overdue)
			}
		case <-ctx.Done():
		}
	})
	return end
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
