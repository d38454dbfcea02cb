package steps

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// slotYielder gives the slots of a run to other runs while the run only waits for its children. Otherwise the children
// might never get a host. A run can have two slots: one in the concurrency of its host, and one in the cluster's
// concurrency limit (event.Limit) with which the run was created.
type slotYielder struct {
	x        *execution // this host's work on the run
	hostSlot *slot      // nil if the program has acquired the run itself

	lock    fifoLock
	yielded atomic.Bool
}

// yield gives up the slots if the run still only waits.
func (y *slotYielder) yield() {
	defer y.lock.acquire()()
	y.yielded.Store(true) // from now on, a new step waits for the lock
	// Check again that the run only waits, also for a child, because a step may have begun since the caller's check.
	if !y.x.review().yields {
		y.yielded.Store(false)
		return
	}
	if y.hostSlot != nil {
		y.hostSlot.vacate()
	}
	if y.x.handle.Run().Limit != nil {
		_ = y.x.writer.request(y.x.handle.LeaveLimit) // an error stops the work
	}
}

// reacquire waits until the run has its slots. An error means that the work has stopped.
//
// It takes the slot in the cluster's limit first. The run that has that slot now may need a slot on this host to finish,
// so the other order could deadlock.
func (y *slotYielder) reacquire() error {
	w := y.x.writer
	if !y.yielded.Load() {
		return w.stopped()
	}
	defer y.lock.acquire()()
	// Read yielded again, because another goroutine may have got the slots back while this one waited for the lock.
	if y.yielded.Load() && y.x.handle.Run().Limit != nil {
		_ = w.request(y.rejoinLimit) // an error stops the work
	}
	if y.yielded.Load() && y.hostSlot != nil {
		y.hostSlot.occupy(w.ctx)
	}
	y.yielded.Store(false)
	return w.stopped()
}

// rejoinLimit asks for a slot in the cluster's limit until one is free.
func (y *slotYielder) rejoinLimit(ctx context.Context) error {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		if err := y.x.handle.RejoinLimit(ctx); !errors.Is(err, event.ErrNotReady) {
			return err
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}
