package access

import (
	"context"
	"sync"

	"golang.org/x/time/rate"
)

// lookups combines the questions of many callers. Only one runs at a time, so callers with wrong keys do not burden the leader.
type lookups struct {
	pace *rate.Limiter

	mu     sync.Mutex
	active *lookup // nil: none is under way
	queued *lookup // begins after the active one. nil: nobody waits for another one
	busy   bool    // run is active
}

// lookup is a question that several callers wait for.
type lookup struct {
	ask  func() error
	done chan struct{}
	err  error // valid after done is closed
}

// lookupsPerSecond limits the look-ups under constant load.
const lookupsPerSecond = 50

func newLookups() *lookups { return &lookups{pace: rate.NewLimiter(lookupsPerSecond, 5)} }

// current returns the look-up that is under way, or else the next one.
func (l *lookups) current(ask func() error) *lookup {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != nil {
		return l.active
	}
	return l.nextLocked(ask)
}

// next returns a look-up that begins after the call.
func (l *lookups) next(ask func() error) *lookup {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nextLocked(ask)
}

func (l *lookups) nextLocked(ask func() error) *lookup {
	if l.queued == nil {
		l.queued = &lookup{ask: ask, done: make(chan struct{})}
	}
	if !l.busy {
		l.busy = true
		go l.run() // ends when nobody waits any more. Questions to a closed node fail
	}
	return l.queued
}

// run answers look-ups until nobody waits for one.
func (l *lookups) run() {
	for more := true; more; {
		_ = l.pace.Wait(context.Background()) // fails only if ctx ends
		l.mu.Lock()
		now := l.queued
		l.active, l.queued = now, nil
		l.mu.Unlock()

		now.err = now.ask()

		l.mu.Lock()
		l.active = nil
		more = l.queued != nil
		l.busy = more
		l.mu.Unlock()
		close(now.done)
	}
}
