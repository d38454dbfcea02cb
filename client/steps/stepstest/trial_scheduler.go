package stepstest

import (
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// bench has the time of the trials that run side by side on one cluster. It skips only while all of them rest, and only to the
// first time at which something is due. So each trial sees its waits end in their real order.
type bench struct {
	cluster *Cluster

	mu      sync.Mutex // held during a skip
	trials  int
	resting map[*trial]rest
	skipped time.Duration
	moved   chan struct{} // closed when the trials that rest must look again
}

func newBench(c *Cluster) *bench {
	return &bench{cluster: c, resting: map[*trial]rest{}, moved: make(chan struct{})}
}

// join adds a trial. The caller must call the result.
func (b *bench) join() (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.trials++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.trials--; len(b.resting) == b.trials {
			b.wake()
		}
	}
}

// await returns when the time has moved, or when something may have happened in a trial. It says how long the trial has
// waited for the others.
func (b *bench) await(t *trial, r rest) (waited time.Duration, err error) {
	b.mu.Lock()
	if b.resting[t] = r; len(b.resting) == b.trials {
		defer b.mu.Unlock()
		return 0, b.skip()
	}
	began, moved, left := time.Now(), b.moved, b.until(r.due)
	b.mu.Unlock()
	select {
	case <-moved:
	case <-t.changed:
	case <-time.After(max(left, lookEvery)):
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.resting, t)
	return time.Since(began), nil
}

// skip moves the time to the first one that is due, if all trials still rest. The caller holds the mutex.
func (b *bench) skip() error {
	defer b.wake()
	d := longestSkip
	for t, r := range b.resting {
		if !t.stillRests(r) {
			return nil
		}
		d = min(d, max(b.until(r.due), 0))
	}
	d = (d + time.Millisecond - 1).Truncate(time.Millisecond)
	b.skipped += d
	return b.cluster.skip(d)
}

func (b *bench) until(due event.Time) time.Duration {
	return time.Until(time.UnixMilli(int64(due))) - b.skipped
}

func (b *bench) wake() {
	clear(b.resting)
	close(b.moved)
	b.moved = make(chan struct{})
}
