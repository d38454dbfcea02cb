package project

import "sync"

// cacheLock guards one transcript in the cache. Its holder can make the waiters give up, and each of them then computes a
// transcript of its own. The holder does so before it waits for the archive or for memory. Otherwise the waiting times of all
// readers in the queue would add up. The zero value is unlocked.
type cacheLock struct {
	mu      sync.Mutex
	held    bool
	stalled bool
	changed sync.Cond
}

// acquire waits for the lock. It returns false, without the lock, if the holder is stalled.
func (t *cacheLock) acquire() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed.L == nil {
		t.changed.L = &t.mu
	}
	for t.held && !t.stalled {
		t.changed.Wait()
	}
	// If the holder is stalled, held is true already, and the lock stays with that holder.
	t.held = true
	return !t.stalled
}

// stall says that the holder can need a long time, so that the waiters give up.
func (t *cacheLock) stall() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stalled = true
	t.changed.Broadcast()
}

func (t *cacheLock) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held, t.stalled = false, false
	t.changed.Signal()
}
