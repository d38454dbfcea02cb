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
func (s *scheduler) join() (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trials++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.trials--; len(s.idle) == s.trials {
			// All remaining trials are idle. Let them poll again, so that the last one of them skips.
			s.wake()
		}
	}
}

// await returns when the time has moved, or when something may have happened in a trial. It says how long the trial has
// waited for the others.
func (s *scheduler) await(t *trial, state idleState) (waited time.Duration, err error) {
	s.mu.Lock()
	if s.idle[t] = state; len(s.idle) == s.trials {
		// This is the last trial to become idle, so it makes the skip.
		defer s.mu.Unlock()
		return 0, s.skip()
	}
	began, moved, left := time.Now(), s.moved, s.until(state.due)
	s.mu.Unlock()
	select {
	case <-moved:
	case <-t.changed:
	case <-time.After(max(left, pollEvery)):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.idle, t)
	return time.Since(began), nil
}

// skip moves the time to the first one that is due, if all trials are still idle. The caller holds the mutex.
func (s *scheduler) skip() error {
	defer s.wake()
	d := longestSkip
	for t, state := range s.idle {
		if !t.isStillIdle(state) {
			return nil
		}
		d = min(d, max(s.until(state.due), 0))
	}
	// Round up to whole milliseconds, the unit of the cluster's clock, so that the skip reaches the time that is due.
	d = (d + time.Millisecond - 1).Truncate(time.Millisecond)
	s.skipped += d
	return s.cluster.skip(d)
}

// until returns how long it is until a time on the cluster's clock, which is ahead by all skips.
func (s *scheduler) until(due event.Time) time.Duration {
	return time.Until(time.UnixMilli(int64(due))) - s.skipped
}

// wake makes all idle trials poll again. The caller holds the mutex.
func (s *scheduler) wake() {
	clear(s.idle)
	close(s.moved)
	s.moved = make(chan struct{})
}
