package stepstest

import (
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// scheduler moves the clock for the trials that run side by side on one cluster. A trial is one execution of the agent in a
// crash test, and a skip is a jump of the cluster's clock. The scheduler skips only while all trials are idle, and only to the
// first time at which something is due. So each trial sees its waits end in their real order.
type scheduler struct {
	cluster *Cluster

	mu      sync.Mutex // held during a skip
	trials  int
	idle    map[*trial]idleState
	skipped time.Duration // the sum of all skips
	moved   chan struct{} // closed when the idle trials must poll again
}

func newScheduler(c *Cluster) *scheduler {
	return &scheduler{cluster: c, idle: map[*trial]idleState{}, moved: make(chan struct{})}
}

// join adds a trial. The caller must call the result.
func (b *scheduler) join() (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.trials++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.trials--; len(b.idle) == b.trials {
			// All remaining trials are idle. Let them poll again, so that the last one of them skips.
			b.wake()
		}
	}
}

// await returns when the time has moved, or when something may have happened in a trial. It says how long the trial has
// waited for the others.
func (b *scheduler) await(t *trial, r idleState) (waited time.Duration, err error) {
	b.mu.Lock()
	if b.idle[t] = r; len(b.idle) == b.trials {
		// This is the last trial to become idle, so it makes the skip.
		defer b.mu.Unlock()
		return 0, b.skip()
	}
	began, moved, left := time.Now(), b.moved, b.until(r.due)
	b.mu.Unlock()
	select {
	case <-moved:
	case <-t.changed:
	case <-time.After(max(left, pollEvery)):
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.idle, t)
	return time.Since(began), nil
}

// skip moves the time to the first one that is due, if all trials are still idle. The caller holds the mutex.
func (b *scheduler) skip() error {
	defer b.wake()
	d := longestSkip
	for t, r := range b.idle {
		if !t.isStillIdle(r) {
			return nil
		}
		d = min(d, max(b.until(r.due), 0))
	}
	d = (d + time.Millisecond - 1).Truncate(time.Millisecond)
	b.skipped += d
	return b.cluster.skip(d)
}

// until returns how long it is until a time on the cluster's clock, which is ahead by all skips.
func (b *scheduler) until(due event.Time) time.Duration {
	return time.Until(time.UnixMilli(int64(due))) - b.skipped
}

// wake makes all idle trials poll again. The caller holds the mutex.
func (b *scheduler) wake() {
	clear(b.idle)
	close(b.moved)
	b.moved = make(chan struct{})
}
