package state

import (
	"context"
	"sync"
)

// WaitIndex is an index that only increases. Callers can wait until it reaches a value.
type WaitIndex struct {
	mu     sync.Mutex
	index  uint64
	closed bool
	moved  chan struct{} // closed when index changes; nil while nobody waits
}

// Get returns the index.
func (w *WaitIndex) Get() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.index
}

// Set sets the index, and wakes the callers of Wait.
func (w *WaitIndex) Set(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index = index
	w.wakeLocked()
}

// Fail ends all waits, because the machine is closed.
func (w *WaitIndex) Fail() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.wakeLocked()
}

func (w *WaitIndex) wakeLocked() {
	if w.moved != nil {
		close(w.moved)
		w.moved = nil
	}
}

// Wait returns when the index has at least that value. After Fail, it returns [ErrClosed] instead of waiting.
func (w *WaitIndex) Wait(ctx context.Context, index uint64) error {
	for {
		w.mu.Lock()
		if w.index >= index {
			w.mu.Unlock()
			return nil
		}
		if w.closed {
			w.mu.Unlock()
			return ErrClosed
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
