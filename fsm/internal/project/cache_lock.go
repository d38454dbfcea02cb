package project

import "sync"

// turn is a lock whose holder can send the others away. It does so before it waits for the archive or for memory, because the
// waiting times of a queue would add up. The zero value is free.
type turn struct {
	mu      sync.Mutex
	held    bool
	stalled bool
	changed sync.Cond
}

// take waits for the turn. It returns false if the holder is stalled.
func (t *turn) take() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed.L == nil {
		t.changed.L = &t.mu
	}
	for t.held && !t.stalled {
		t.changed.Wait()
	}
	t.held = true
	return !t.stalled
}

// stall says that the holder can need a long time.
func (t *turn) stall() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stalled = true
	t.changed.Broadcast()
}

func (t *turn) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held, t.stalled = false, false
	t.changed.Signal()
}
