package state

import (
	"context"

	"github.com/runlog/runlog/fsm/stored"
)

// Tasks is the queue of local maintenance that readers request from the flusher, the goroutine that writes the state to Badger.
// The queue is kept when a restore restarts the flusher.
type Tasks chan task

// Offer adds a task. If too many are waiting, it drops the task, and a later reader requests it again.
func (ts Tasks) Offer(st *stored.Store, do func() error) {
	select {
	case ts <- task{st, do}:
	default:
	}
}

// Await lets the flusher do a task and waits for it. If Await fails, the task can still run later. An error of the task
// stops the state machine.
func (ts Tasks) Await(ctx context.Context, st *stored.Store, do func() error) error {
	done := make(chan error, 1)
	t := task{st, func() error {
		err := do()
		done <- err
		return err
	}}
	// Once the task is sent, queue becomes nil. A nil channel never accepts, so the loop then only waits.
	for queue := ts; ; {
		select {
		case queue <- t:
			queue = nil
		case err := <-done:
			return err
		case <-st.Closing():
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// task is local work. It changes nothing that Apply or a reader can see.
type task struct {
	store *stored.Store // for which it was requested
	do    func() error
}

// Run does the task if its store is still the current one. After a restore has replaced the store, it skips the task.
func (t task) Run(current *stored.Store) error {
	if t.store != current {
		return nil
	}
	return t.do()
}

const maxTasks = 64
