package state

import (
	"context"

	"github.com/runlog/runlog/fsm/stored"
)

// Tasks contains local upkeep that readers request from the flusher. It is kept when a restore restarts the flusher.
type Tasks chan Task

// Offer adds a task. If too many are waiting, it drops the task, and a later reader requests it again.
func (ts Tasks) Offer(st *stored.Store, do func() error) {
	select {
	case ts <- Task{st, do}:
	default:
	}
}

// Await lets the flusher do a task and waits for it. If Await fails, the task can still run later. An error of the task
// stops the machine.
func (ts Tasks) Await(ctx context.Context, st *stored.Store, do func() error) error {
	done := make(chan error, 1)
	t := Task{st, func() error {
		err := do()
		done <- err
		return err
	}}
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

// Task is local work. It changes nothing that Apply or a reader can see.
type Task struct {
	Store *stored.Store // the store for which it was requested; if a restore has replaced this store, the task is dropped
	Do    func() error
}

const maxTasks = 64
