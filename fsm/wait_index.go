package fsm

import (
	"context"
	"sync"

	"github.com/runlog/runlog/fsm/internal/state"
)

// waitIndex is an index that only increases. Callers can wait until it reaches a value.
type waitIndex struct {
	mu     sync.Mutex
	index  uint64
	closed bool
	moved  chan struct{} // closed when index changes; nil while nobody waits
}

// get returns the index.
func (w *waitIndex) get() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.index
}

// set sets the index, and wakes the callers of wait.
func (w *waitIndex) set(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index = index
	w.wakeLocked()
}

// fail ends all waits, because the machine is closed.
func (w *waitIndex) fail() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.wakeLocked()
}

func (w *waitIndex) wakeLocked() {
	if w.moved != nil {
		close(w.moved)
		w.moved = nil
	}
}

// wait returns when the index has at least that value. After fail, it returns [state.ErrClosed] instead of waiting.
func (w *waitIndex) wait(ctx context.Context, index uint64) error {
	for {
		w.mu.Lock()
		if w.index >= index {
			w.mu.Unlock()
			return nil
		}
		if w.closed {
			w.mu.Unlock()
			return state.ErrClosed
		}
		if w.moved == nil {
			w.moved = make(chan struct{})
		}
		moved := w.moved
		w.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
