package steps

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// yielding gives the places of a run to other runs while the run only waits for its children. Otherwise the children
// might never get a host. A run has one place in the concurrency of its host, and one in its limit.
type yielding struct {
	x      *execution
	onHost *place // nil if the program has acquired the run itself

	turn turn
	away atomic.Bool
}

// leave gives up the places if the run still only waits.
func (y *yielding) leave() {
	defer y.turn.take()()
	y.away.Store(true) // from now on, a new step waits for the turn
	if !y.x.review().yields {
		y.away.Store(false)
		return
	}
	if y.onHost != nil {
		y.onHost.vacate()
	}
	if y.x.handle.Run().Limit != nil {
		_ = y.x.writer.ask(y.x.handle.LeaveLimit) // an error stops the work
	}
}

// takeBack waits until the run has its places. An error means that the work has stopped.
//
// The limit comes first. Its place can belong to a run that needs a place on this host.
func (y *yielding) takeBack() error {
	w := y.x.writer
	if !y.away.Load() {
		return w.stopped()
	}
	defer y.turn.take()()
	if y.away.Load() && y.x.handle.Run().Limit != nil {
		_ = w.ask(y.rejoinLimit) // an error stops the work
	}
	if y.away.Load() && y.onHost != nil {
		y.onHost.occupy(w.ctx)
	}
	y.away.Store(false)
	return w.stopped()
}

func (y *yielding) rejoinLimit(ctx context.Context) error {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		if err := y.x.handle.RejoinLimit(ctx); !errors.Is(err, event.ErrNotReady) {
			return err
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}
