package access

import (
	"context"
	"sync"

	"golang.org/x/time/rate"
)

// lookups combines the requests with which this node asks the leader whether its access keys are current. Only one runs at
// a time, and many callers share its result. So callers with wrong keys do not burden the leader.
type lookups struct {
	pace *rate.Limiter

	mu     sync.Mutex
	active *lookup // nil: none is under way
	queued *lookup // begins after the active one. nil: nobody waits for another one
	busy   bool    // a goroutine executes [lookups.run]
}

// lookup is one request to the leader, for which several callers wait.
type lookup struct {
	fetch func() error
	done  chan struct{}
	err   error // valid after done is closed
}

// lookupsPerSecond limits the look-ups under constant load. After a quiet time, the first 5 need not wait.
const lookupsPerSecond = 50

func newLookups() *lookups { return &lookups{pace: rate.NewLimiter(lookupsPerSecond, 5)} }

// current returns the look-up that is under way, or else the next one. Its result can be older than the call. fetch
// sends the request to the leader. It is used only if a new look-up must be queued.
func (l *lookups) current(fetch func() error) *lookup {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != nil {
		return l.active
	}
	return l.nextLocked(fetch)
}

// next returns a look-up that begins after the call.
func (l *lookups) next(fetch func() error) *lookup {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nextLocked(fetch)
}

func (l *lookups) nextLocked(fetch func() error) *lookup {
	if l.queued == nil {
		l.queued = &lookup{fetch: fetch, done: make(chan struct{})}
	}
	if !l.busy {
		l.busy = true
		go l.run() // ends when nobody waits any more. On a closed node, each look-up fails
	}
	return l.queued
}

// run executes look-ups until nobody waits for one.
func (l *lookups) run() {
	for more := true; more; {
		_ = l.pace.Wait(context.Background()) // fails only if ctx ends
		l.mu.Lock()
		running := l.queued
		l.active, l.queued = running, nil
		l.mu.Unlock()

		running.err = running.fetch()

		l.mu.Lock()
		l.active = nil
		more = l.queued != nil
		l.busy = more
		l.mu.Unlock()
		close(running.done)
	}
}
